package latency

import (
	"context"
	"fmt"
	"io"
	"time"

	"go.temporal.io/api/history/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// logIfSlow prints the workflow history of a sample that exceeded maxOverhead.
func (fx *fixture) logIfSlow(ctx context.Context, p v1.Proxy, start time.Time, elapsed time.Duration) {
	if elapsed <= maxOverhead {
		return
	}
	_, _ = fmt.Fprintf(fx.log, "%s took %s:\n", p.Metadata.Name, elapsed.Round(time.Millisecond))
	id := proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name)
	events, err := livefleet.History(ctx, fx.fleet.Temporal, id, "")
	if err != nil {
		_, _ = fmt.Fprintln(fx.log, "no history:", err)
		return
	}
	printEvents(fx.log, events, start)
}

// printEvents prints the last event before from and all later ones, with times relative to from.
func printEvents(w io.Writer, events []*history.HistoryEvent, from time.Time) {
	before := ""
	for _, e := range events {
		at := e.GetEventTime().AsTime()
		line := fmt.Sprintf("%+9.3fs %4d %s\n", at.Sub(from).Seconds(), e.GetEventId(), e.GetEventType())
		if at.Before(from) {
			before = line
			continue
		}
		_, _ = io.WriteString(w, before+line)
		before = ""
	}
}
