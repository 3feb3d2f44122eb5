package cost

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

func noop(context.Context) error { return nil }

func timerAndActivity(ctx workflow.Context) error {
	if err := workflow.Sleep(ctx, time.Millisecond); err != nil {
		return err
	}
	return workflow.ExecuteActivity(workflow.WithStartToCloseTimeout(ctx, time.Minute), noop).Get(ctx, nil)
}

// The workflow has no schedule, memo or version marker, so both counts must agree.
func TestMeter_HistoryAgreesWithServerMetric(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a real Temporal")
	}
	devserver.Need(t)
	t.Parallel()
	port, err := ports.Take()
	require.NoError(t, err)
	f, err := livefleet.StartServer(t.Context(), "--metrics-port", strconv.Itoa(port))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	m := &meter{temporal: f.Temporal, port: port, closedRuns: map[string]counts{}}
	const queue = "meter"
	w := worker.New(f.Temporal, queue, workflowenv.Options(worker.Options{}))
	w.RegisterWorkflow(timerAndActivity)
	w.RegisterActivity(noop)
	require.NoError(t, w.Start())
	t.Cleanup(w.Stop)
	before, err := m.readStable(t.Context())
	require.NoError(t, err)
	run, err := f.Temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{TaskQueue: queue}, timerAndActivity)
	require.NoError(t, err)
	require.NoError(t, run.Get(t.Context(), nil))
	after, err := m.readStable(t.Context())
	require.NoError(t, err)
	const actions = 3 // the start, the timer and the activity
	got := after.since(before)
	require.InDelta(t, actions, got.Actions, 0)
	require.InDelta(t, actions, got.Counter, 0)
	require.Greater(t, got.Events, 2*got.Actions)
}
