package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
)

func TestNeighbour_IsNeitherChangedNorTakenForTheFleet(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.isolate()
	const queue = "billing"
	w := worker.New(fx.temporal, queue, worker.Options{DeadlockDetectionTimeout: time.Minute})
	w.RegisterWorkflowWithOptions(func(workflow.Context) error { return nil }, workflow.RegisterOptions{Name: "Invoice"})
	require.NoError(t, w.Start())
	t.Cleanup(w.Stop)
	for id, workflowType := range map[string]string{
		"provider-check-acme": "Invoice", "installation/acme": "Installation", "pool/default/acme": "Pool",
		"proxy/default/acme": "Proxy",
	} {
		options := client.StartWorkflowOptions{ID: id, TaskQueue: queue}
		_, err := fx.temporal.ExecuteWorkflow(t.Context(), options, workflowType)
		require.NoError(t, err)
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for status, want := range map[string]int64{"Running": 3, "Completed": 1} {
			query := &workflowservice.CountWorkflowExecutionsRequest{Query: "ExecutionStatus = '" + status + "'"}
			count, err := fx.temporal.CountWorkflow(t.Context(), query)
			require.NoError(c, err)
			require.Equal(c, want, count.GetCount())
		}
	}, waitFor, tick)

	name, err := fleet.New(fx.temporal, "", fleet.WithTaskQueue(fx.queue)).Installation(t.Context())
	require.NoError(t, err)
	require.Empty(t, name)
	require.NoError(t, fx.EnsureInstallation(t.Context()))
	_, err = fx.LastResult(t.Context(), schedules.ProviderCheck().ID, new(any))
	require.ErrorIs(t, err, fleet.ErrNoRun)
	proxies, err := fx.List(t.Context(), "")
	require.NoError(t, err)
	require.Empty(t, proxies)

	ours := schedules.HealthRound()
	theirs, err := fx.temporal.ScheduleClient().Create(t.Context(), client.ScheduleOptions{
		ID: ours.ID, Action: &client.ScheduleWorkflowAction{Workflow: "Invoice", TaskQueue: queue},
	})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.ErrorContains(c, fx.EnsureSchedules(t.Context(), ours), "another application has a schedule with this ID")
	}, waitFor, tick)
	kept, err := theirs.Describe(t.Context())
	require.NoError(t, err)
	require.Equal(t, queue, kept.Schedule.Action.(*client.ScheduleWorkflowAction).TaskQueue)
}
