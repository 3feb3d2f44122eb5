package cost

import (
	"fmt"
	"slices"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
)

const day = 24 * time.Hour

// counts measures work done by the Temporal server.
type counts struct {
	Actions float64 // billable on Temporal Cloud; see actionsOf and actionsOutsideHistory
	Counter float64 // actions according to the server's own metric
	Events  float64 // history events
}

func (c counts) plus(other counts) counts {
	return counts{Actions: c.Actions + other.Actions, Counter: c.Counter + other.Counter, Events: c.Events + other.Events}
}

func (c counts) times(n float64) counts {
	return counts{Actions: n * c.Actions, Counter: n * c.Counter, Events: n * c.Events}
}

// source is a recurring cost. perDay is its number of cycles per day in production, fleet-wide.
type source struct {
	name    string
	proxies int // in the fleet that it was counted on
	counted counts
	cycles  float64 // covered by counted
	perDay  float64
}

// perProxyDay scales the counted cost to one proxy and one day.
func (s source) perProxyDay() (counts, error) {
	if s.cycles <= 0 || s.proxies <= 0 {
		return counts{}, fmt.Errorf("%s: cannot scale %v cycles over %d proxies", s.name, s.cycles, s.proxies)
	}
	return s.counted.times(s.perDay / s.cycles / float64(s.proxies)), nil
}

func cyclesPerDay(interval time.Duration) float64 { return float64(day) / float64(interval) }

// scheduleSurcharge is the number of extra actions billed for a run started by a schedule.
const scheduleSurcharge = 2

// actionsOf counts the billable actions in a history, following docs.temporal.io/cloud/actions.
// The markers of one workflow task count once, and the SDK's version upsert is free. A scheduler
// workflow is free too, because the runs that it starts carry scheduleSurcharge.
func actionsOf(events []*history.HistoryEvent, scheduler bool) (n float64) {
	if scheduler {
		return 0
	}
	marked := map[int64]bool{} // workflow tasks
	for _, e := range events {
		switch e.GetEventType() { //nolint:exhaustive // no other event is an action
		case enums.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED:
			n++
			fields := e.GetWorkflowExecutionStartedEventAttributes().GetSearchAttributes().GetIndexedFields()
			if _, scheduled := fields["TemporalScheduledById"]; scheduled {
				n += scheduleSurcharge
			}
		case enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES:
			fields := e.GetUpsertWorkflowSearchAttributesEventAttributes().GetSearchAttributes().GetIndexedFields()
			if _, version := fields["TemporalChangeVersion"]; !version {
				n++
			}
		case enums.EVENT_TYPE_MARKER_RECORDED:
			marked[e.GetMarkerRecordedEventAttributes().GetWorkflowTaskCompletedEventId()] = true
		case enums.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED, enums.EVENT_TYPE_TIMER_STARTED,
			enums.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED, enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
			enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED:
			n++
		}
	}
	return n + float64(len(marked))
}

// Values of the action_type label of the server's "action" metric.
const (
	actionRetry           = "activity_retry"
	actionHeartbeat       = "grpc_RecordActivityTaskHeartbeat"
	actionQuery           = "grpc_QueryWorkflow"
	actionSignal          = "grpc_SignalWorkflowExecution"
	actionSignalWithStart = "grpc_SignalWithStartWorkflowExecution"
	actionActivity        = "command_ScheduleActivityTask"
)

// benchmarkActions lists the action types that the benchmark itself causes.
func benchmarkActions() []string {
	return []string{"grpc_CreateSchedule", "grpc_PatchSchedule", "grpc_DeleteSchedule"}
}

// actionsOutsideHistory sums the actions that leave no history event.
func actionsOutsideHistory(counter map[string]float64) float64 {
	return counter[actionRetry] + counter[actionHeartbeat] + counter[actionQuery]
}

// totalActions sums all actions except benchmarkActions.
func totalActions(counter map[string]float64) (n float64) {
	for name, times := range counter {
		if !slices.Contains(benchmarkActions(), name) {
			n += times
		}
	}
	return n
}
