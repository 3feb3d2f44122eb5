//go:build tools

package upgrade

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// workflows reads what happened during an upgrade from Temporal's records.
type workflows struct {
	ctx    context.Context
	client client.Client
}

// fewestReady returns the lowest number of members that were ready together, after replicas of
// them first were. It reads their histories, because polling would miss a short dip and the time
// without a worker. It fails if a member became ready twice, as it does on a second instance.
func (w workflows) fewestReady(t *testing.T, members []string, replicas int) int {
	t.Helper()
	changes := map[time.Time]int{}
	for _, name := range members {
		wasReady, timesReady := false, 0
		for _, event := range w.allRuns(t, proxy.WorkflowID("default", name)) {
			memo := event.GetWorkflowPropertiesModifiedEventAttributes().GetUpsertedMemo().GetFields()[proxy.MemoProxy]
			if memo == nil {
				continue
			}
			var p v1.Proxy
			require.NoError(t, converter.GetDefaultDataConverter().FromPayload(memo, &p))
			_, ready := v1.EndpointOf(p)
			if ready && !wasReady {
				changes[event.EventTime.AsTime()]++
				timesReady++
			} else if wasReady && !ready {
				changes[event.EventTime.AsTime()]--
			}
			wasReady = ready
		}
		require.Equal(t, 1, timesReady, "how often %s became ready", name)
	}
	return lowestAfterReaching(t, replicas, changes)
}

// lowestAfterReaching sums changes in order of time, and returns the lowest sum since the first
// that equalled level.
func lowestAfterReaching(t *testing.T, level int, changes map[time.Time]int) int {
	t.Helper()
	var sums []int
	sum := 0
	for _, at := range slices.SortedFunc(maps.Keys(changes), time.Time.Compare) {
		sum += changes[at]
		sums = append(sums, sum)
	}
	require.Contains(t, sums, level)
	return slices.Min(sums[slices.Index(sums, level):])
}

// poolVersion returns the workflow version of a Pool's current run.
func (w workflows) poolVersion(t require.TestingT, name string) (version int) {
	payloads := converter.GetDefaultDataConverter()
	for _, event := range w.runHistory(t, pool.WorkflowID("default", name), "") {
		marker := event.GetMarkerRecordedEventAttributes()
		if marker.GetMarkerName() != "Version" {
			continue
		}
		var changeID string
		require.NoError(t, payloads.FromPayloads(marker.Details["change-id"], &changeID))
		if changeID == "round" {
			require.NoError(t, payloads.FromPayloads(marker.Details["version"], &version))
		}
	}
	require.Positive(t, version, "the version marker of the Pool %s", name)
	return version
}

// completed returns the IDs of the Pools and Proxies that ever ran, and requires that all
// have completed. It is eventually consistent.
func (w workflows) completed(t require.TestingT) (ids []string) {
	list, err := w.client.ListWorkflow(w.ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query: `WorkflowType IN ("Pool", "Proxy") AND ExecutionStatus != "ContinuedAsNew"`,
	})
	require.NoError(t, err)
	for _, run := range list.Executions {
		require.Equal(t, enums.WORKFLOW_EXECUTION_STATUS_COMPLETED, run.Status, run.Execution.WorkflowId)
		ids = append(ids, run.Execution.WorkflowId)
	}
	return ids
}

// requireNoFailedTask checks every run of a workflow. UnhandledCommand is not the worker's failure:
// the server repeats a task that would close the run if an event arrived during it.
func (w workflows) requireNoFailedTask(t *testing.T, id string) {
	t.Helper()
	for _, event := range w.allRuns(t, id) {
		if failed := event.GetWorkflowTaskFailedEventAttributes(); failed != nil {
			require.Equal(t, enums.WORKFLOW_TASK_FAILED_CAUSE_UNHANDLED_COMMAND, failed.Cause,
				"a task of %s failed: %s", id, failed.GetFailure().GetMessage())
		}
	}
}

// allRuns returns the events of a workflow's current run and of the runs it continues, in order.
func (w workflows) allRuns(t require.TestingT, id string) (events []*history.HistoryEvent) {
	for runID := ""; ; {
		events = append(w.runHistory(t, id, runID), events...)
		if runID = events[0].GetWorkflowExecutionStartedEventAttributes().GetContinuedExecutionRunId(); runID == "" {
			return events
		}
	}
}

// runHistory returns the events of one run; an empty runID selects the current one.
func (w workflows) runHistory(t require.TestingT, id, runID string) (events []*history.HistoryEvent) {
	it := w.client.GetWorkflowHistory(w.ctx, id, runID, false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for it.HasNext() {
		event, err := it.Next()
		require.NoError(t, err)
		events = append(events, event)
	}
	return events
}
