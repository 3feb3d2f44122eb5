//go:build tools

package outages

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/pool"
)

func TestOutage_NewWorkerRenewsWatchingPool(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.WriteConfig("e2e", "") // the production timing
	f.StartWorker()
	temporal := f.DialTemporal()
	f.Expect(http.StatusCreated, http.MethodPut, fleettest.ShopPath, v1.Pool{Spec: v1.PoolSpec{
		Replicas: new(2),
		Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "local", Port: fleettest.Port(t), DrainTimeout: "0s"}},
	}})
	old := f.WaitMembers(2)
	runID := killWatchingWorker(f, temporal)
	eventsAtKill := len(shopHistory(t, temporal, runID))

	started := time.Now()
	f.StartWorker()
	f.Delete(old[0])
	f.WaitGone(old[0])
	added := slices.DeleteFunc(f.WaitMembers(2), func(name string) bool { return name == old[1] })
	require.Len(t, added, 1)
	t.Logf("the Pool created a member %s after the new worker's start; the target is 15s",
		f.Get(added[0]).Metadata.CreatedAt.Sub(started).Round(100*time.Millisecond))

	// Temporal writes an activity's start to the history only with its outcome. No such event means
	// that the dead worker's watch was abandoned, and was not retried after a timeout.
	var signals []string
	events := shopHistory(t, temporal, runID)[eventsAtKill:]
	for _, event := range events {
		require.Nil(t, event.GetActivityTaskStartedEventAttributes(), "the old run went on with its watch")
		if signal := event.GetWorkflowExecutionSignaledEventAttributes(); signal != nil {
			signals = append(signals, signal.GetSignalName())
		}
	}
	require.Equal(t, []string{pool.SignalRenew}, signals)
	require.Equal(t, enums.EVENT_TYPE_WORKFLOW_EXECUTION_CONTINUED_AS_NEW, events[len(events)-1].GetEventType())
}

// killWatchingWorker kills the worker while it runs the watch of the settled Pool shop, and returns
// the Pool's run ID. It tries again if the watch ends just before the kill.
func killWatchingWorker(f *fleettest.Env, temporal client.Client) (runID string) {
	f.T.Helper()
	watching := func() bool {
		description, err := temporal.DescribeWorkflow(f.T.Context(), pool.WorkflowID("default", "shop"), "")
		require.NoError(f.T, err)
		d := description.RawResponse
		runID = d.GetWorkflowExecutionInfo().GetExecution().GetRunId()
		pending := d.GetPendingActivities()
		return d.GetPendingWorkflowTask() == nil && len(pending) == 1 &&
			pending[0].GetActivityType().GetName() == "WatchMembers" &&
			pending[0].GetState() == enums.PENDING_ACTIVITY_STATE_STARTED
	}
	for {
		f.Worker.WaitUntil(func() bool {
			var p v1.Pool
			return f.GetJSON(fleettest.ShopPath, &p) && p.Settled() && watching()
		})
		f.Worker.Kill()
		if watching() {
			return runID
		}
		f.StartWorker()
	}
}

// shopHistory returns the events so far of one run of the Pool shop.
func shopHistory(t *testing.T, temporal client.Client, runID string) (all []*history.HistoryEvent) {
	t.Helper()
	events := temporal.GetWorkflowHistory(t.Context(), pool.WorkflowID("default", "shop"), runID, false,
		enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for events.HasNext() {
		event, err := events.Next()
		require.NoError(t, err)
		all = append(all, event)
	}
	return all
}
