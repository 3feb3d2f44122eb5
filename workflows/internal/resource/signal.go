package resource

import (
	"fmt"
	"slices"
	"strings"

	"go.temporal.io/sdk/workflow"
)

// EventInvalidSignal is the reason of the timeline event for a signal that was ignored, in whole or in part.
//
// A signal cannot be refused, and its sender has been told of success, so the event is the only trace. It needs no
// workflow version, because a timeline is read by a query and adds no command.
const EventInvalidSignal = "InvalidSignal"

// ReceiveAll handles the pending signals of ch, and returns their number. It reports those that cannot be read, which
// it does not count. A signal with an unknown field is reported but handled, because a lost delete would be billed.
func ReceiveAll[T any](ch workflow.ReceiveChannel, handle func(T), report func(detail string)) (n int64) {
	for ch.Len() > 0 {
		var m message[T]
		pending := ch.Len()
		received := ch.ReceiveAsync(&m) // passes over the signals that do not decode
		if !received || ch.Len() < pending-1 {
			report(fmt.Sprintf("the signal %q was ignored: %v", ch.Name(), describeUnreadable(m.unreadable)))
		}
		if !received {
			break
		}

		if m.unknownField != nil {
			report(fmt.Sprintf("a field of the signal %q was ignored: %v", ch.Name(), m.unknownField))
		}
		handle(m.value)
		n++
	}
	return n
}

// DiscardUnknownSignals reports and drops every pending signal, so the known ones must have been received before.
func DiscardUnknownSignals(ctx workflow.Context, report func(detail string)) {
	names := workflow.GetUnhandledSignalNames(ctx)
	slices.Sort(names)
	for _, name := range names {
		if strings.HasPrefix(name, "__temporal_") { // the SDK reserves these, and panics if asked for one
			continue
		}
		for workflow.GetSignalChannel(ctx, name).ReceiveAsync(nil) {
			report(fmt.Sprintf(`the signal %.40q is unknown and was ignored; every operation but "delete" needs an update`,
				name))
		}
	}
}
