package fleetreplay

import (
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// recordedOpenRun returns a recorded history without the task that has closed it, and the ID of its workflow.
func recordedOpenRun(t *testing.T, path string) (id string, events []*history.HistoryEvent) {
	t.Helper()
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	recorded, err := client.HistoryFromJSON(file, client.HistoryJSONOptions{})
	require.NoError(t, err)

	events = recorded.GetEvents()
	if closesRun(events[len(events)-1]) {
		for i, event := range slices.Backward(events) {
			if event.GetWorkflowTaskCompletedEventAttributes() != nil {
				events = events[:i]
				break
			}
		}
	}
	return events[0].GetWorkflowExecutionStartedEventAttributes().GetWorkflowId(), events
}

func thisBuild(t *testing.T) Options {
	t.Helper()
	return Options{Keys: noKeys(t), Register: func(r worker.WorkflowRegistry) {
		workflows.Register(r, proxy.DefaultTiming())
	}}
}

const (
	recordedProxy = "../../../workflows/proxy/testdata/replay/create-run-delete.v12.0.json"
	recordedPool  = "../../../workflows/pool/testdata/replay/wake-and-cancel.v1.0.json"
)

// This test is not parallel, because other tests also run the code of a Proxy.
func TestReplayOpen_AcceptsEveryMomentOfARunAndLeavesNoGoroutine(t *testing.T) {
	for _, path := range []string{recordedProxy, recordedPool} {
		id, events := recordedOpenRun(t, path)
		for n := 1; n <= len(events); n++ {
			if n < len(events) && recordsCommand(events[n]) {
				continue // Temporal stores a task's commands together with its completion
			}
			require.NoError(t, thisBuild(t).replay(id, events[:n]), "%s up to event %d", path, n)
		}
	}

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var stacks strings.Builder
		require.NoError(c, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		require.NotRegexp(c, `/workflows/(proxy|pool)\.`, stacks.String())
	}, fleettest.Timeout, fleettest.Tick)
}

func TestReplayOpen_FailsForAnUnknownWorkflowType(t *testing.T) {
	t.Parallel()
	id, events := recordedOpenRun(t, recordedProxy)
	events[0].GetWorkflowExecutionStartedEventAttributes().WorkflowType.Name = "OfALaterRelease"
	require.ErrorContains(t, thisBuild(t).replay(id, events), "OfALaterRelease")
}

// The SDK compares no commands here, because the first task has none.
func TestReplayOpen_FailsForAnInputThatDoesNotDecode(t *testing.T) {
	t.Parallel()
	id, events := recordedOpenRun(t, recordedProxy)
	events = events[:slices.IndexFunc(events, recordsCommand)]
	events[0].GetWorkflowExecutionStartedEventAttributes().WorkflowType.Name = sampleType // whose input is a string
	o := Options{Keys: noKeys(t), Register: buildWith(doNothing)}
	require.EqualError(t, o.replay(id, events),
		"this build would fail the open run, because it cannot decode the input")
}

func TestReplayOpen_NamesBothActivitiesOfAMismatch(t *testing.T) {
	t.Parallel()
	id, events := recordedOpenRun(t, recordedProxy)
	for _, event := range events {
		if scheduled := event.GetActivityTaskScheduledEventAttributes(); scheduled != nil {
			scheduled.ActivityType.Name = "Former"
		}
	}
	err := thisBuild(t).replay(id, events)
	require.Error(t, err)
	require.Regexp(t, `ActivityTaskScheduled \(Former\), replay command is ScheduleActivityTask \(\w+\)$`, err.Error())
}

func TestWithoutPayloads(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, want string }{
		{"index out of range [3] with length 1", "index out of range [3] with length 1"},
		{`for MarkerRecorded: (MarkerName:SideEffect, Details:map[a:"secret"])`, "for MarkerRecorded (SideEffect)"},
		{
			`event is A: (Data:[), replay command is secret]), replay command is B: (Data:[secret])`,
			"event is A, replay command is B",
		},
		{`invalid action "accept" in update protocol &{args:secret}`, `invalid action "accept" in update protocol`},
		{`bad labels: map[a:secret]`, "bad labels"},
	} {
		require.Equal(t, c.want, withoutPayloads(c.text))
	}
}

func TestReport_EscapesAWorkflowID(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	r := newReport(&out, newProgress(&out, 1, openWorkflow))
	r.add(finding{id: "a\x1b[2J\nb", verdict: unreadable, reason: os.ErrInvalid})
	require.Equal(t, `a\u001b[2J b was not checked: invalid argument`+"\n", out.String())
}

func TestProgress_KeepsOneLineOnATerminal(t *testing.T) {
	t.Parallel()
	var screen strings.Builder
	r := newReport(&screen, &progress{out: &screen, isTerminal: true, total: 2, unit: openWorkflow})
	r.showProgress()
	r.add(finding{id: "a", verdict: doesNotReplay, reason: os.ErrInvalid})
	r.showProgress()
	r.add(finding{id: "b", verdict: replays})
	require.ErrorIs(t, r.conclude(nil), ErrIncompatible)

	erase := "\r" + strings.Repeat(" ", len("checked 0 of 2 open workflows^C")) + "\r"
	require.Equal(t, "\rchecked 0 of 2 open workflows"+erase+"a does not replay: invalid argument\n"+
		"\rchecked 1 of 2 open workflows"+erase, screen.String())
}

func TestReport_IsNoSuccessIfEveryWorkflowHasClosed(t *testing.T) {
	t.Parallel()
	var screen strings.Builder
	r := newReport(&screen, &progress{out: &screen, total: 1})
	r.add(finding{id: "a", verdict: closedMeanwhile})
	require.ErrorIs(t, r.conclude(nil), errNoWorkflow)
}
