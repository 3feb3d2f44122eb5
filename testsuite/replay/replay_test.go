package replay

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const advice = "a running workflow of the release that recorded this would be stuck: put the change behind a new " +
	"version in versions.go; see docs/internals/testing.md#recorded-histories"

func TestReplay_RecordedHistories(t *testing.T) {
	t.Parallel()
	for _, file := range recordedFiles(t) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			require.NoError(t, replay(t, read(t, file)), advice)
			require.NoError(t, replay(t, read(t, file), traced(t)...), "tracing changes no command")
		})
	}
}

// typeList is a registry that only collects the names of workflow types.
type typeList struct {
	worker.WorkflowRegistry
	names []string
}

func (l *typeList) RegisterWorkflowWithOptions(_ any, o workflow.RegisterOptions) {
	l.names = append(l.names, o.Name)
}

func TestReplay_CoversEveryWorkflowType(t *testing.T) {
	t.Parallel()
	recorded := map[string]bool{}
	for _, file := range recordedFiles(t) {
		recorded[read(t, file).Events[0].GetWorkflowExecutionStartedEventAttributes().GetWorkflowType().GetName()] = true
	}
	var registered typeList
	workflows.Register(&registered, proxy.DefaultTiming())
	require.ElementsMatch(t, registered.names, slices.Collect(maps.Keys(recorded)),
		"add a test of the workflow to testsuite/integration/realserver and run `make replay-record`")
}

func TestReplay_DetectsChangedCommands(t *testing.T) {
	t.Parallel()
	h := read(t, "../../workflows/proxy/testdata/replay/create-run-delete.v12.0.json")
	for _, ev := range h.Events {
		if a := ev.GetActivityTaskScheduledEventAttributes(); a != nil {
			a.ActivityType.Name = "SomethingElse"
		}
	}
	require.ErrorContains(t, replay(t, h), "SomethingElse")
}

func TestReplay_KeepsSpecThatAdmissionRefuses(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		"proxy/testdata/replay/create-run-delete.v8.0.json", "proxy/testdata/replay/create-run-delete.v12.0.json",
		"pool/testdata/replay/wake-and-cancel.v1.0.json",
	} {
		h := read(t, "../../workflows/"+file)
		// Keep only the start, because a run with a target goes on to probe it.
		h.Events = h.Events[:1+slices.IndexFunc(h.Events, func(ev *history.HistoryEvent) bool {
			return ev.GetActivityTaskScheduledEventAttributes() != nil
		})]
		edits := 0
		for _, ev := range h.Events {
			for _, p := range slices.Concat(
				ev.GetWorkflowExecutionStartedEventAttributes().GetInput().GetPayloads(), updateArguments(ev),
			) {
				edits += bytes.Count(p.Data, []byte(`"port":`))
				p.Data = bytes.Replace(p.Data, []byte(`"port":`), []byte(`"healthCheck":{"target":"https://a"},"port":`), 1)
			}
		}
		require.Positive(t, edits, file)
		require.NoError(t, replay(t, h), advice)
	}
}

func updateArguments(ev *history.HistoryEvent) []*common.Payload {
	return ev.GetWorkflowExecutionUpdateAcceptedEventAttributes().GetAcceptedRequest().GetInput().GetArgs().GetPayloads()
}

func recordedFiles(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("../../workflows/*/testdata/replay/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, files, "there are recorded histories")
	return files
}

func read(t *testing.T, file string) *history.History {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	h, err := client.HistoryFromJSON(f, client.HistoryJSONOptions{})
	require.NoError(t, err)
	return h
}

// traced returns the interceptors of a worker with tracing enabled.
func traced(t *testing.T) []interceptor.WorkerInterceptor {
	t.Helper()
	traces := tracing.New(t.Context(), "test")
	forClient, forWorker, err := traces.Interceptors(tracing.TemporalOptions{})
	require.NoError(t, err)
	return []interceptor.WorkerInterceptor{forClient.(interceptor.WorkerInterceptor), forWorker}
}

// replay replays h under its original workflow ID, which the workflow parses.
func replay(t *testing.T, h *history.History, interceptors ...interceptor.WorkerInterceptor) error {
	t.Helper()
	r, err := worker.NewWorkflowReplayerWithOptions(worker.WorkflowReplayerOptions{
		Interceptors: interceptors, DisableDeadlockDetection: true, // its one-second limit fails on a busy machine
	})
	require.NoError(t, err)
	workflows.Register(r, proxy.DefaultTiming())
	started := h.Events[0].GetWorkflowExecutionStartedEventAttributes()
	return r.ReplayWorkflowHistoryWithOptions(devserver.Quiet(), h, worker.ReplayWorkflowHistoryOptions{
		OriginalExecution: workflow.Execution{ID: started.GetWorkflowId(), RunID: started.GetOriginalExecutionRunId()},
	})
}
