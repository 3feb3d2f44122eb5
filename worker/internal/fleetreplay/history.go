package fleetreplay

import (
	"context"
	"slices"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/proxy"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/internal/codec"
)

// readHistory returns the events of a workflow's latest run. That is not the listed run if the workflow has continued
// as new since.
func readHistory(ctx context.Context, temporal client.Client, id string) (events []*history.HistoryEvent, _ error) {
	const latestRun, waitForMore = "", false
	pages := temporal.GetWorkflowHistory(ctx, id, latestRun, waitForMore, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for pages.HasNext() {
		event, err := pages.Next()
		if err != nil {
			return nil, err
		}
		events = append(events, event)
	}
	return events, nil
}

// checkReadable fails unless keys decrypt every payload of events.
func checkReadable(ctx context.Context, keys *codec.Ring, events []*history.HistoryEvent) error {
	return proxy.VisitPayloads(ctx, &history.History{Events: events}, proxy.VisitPayloadsOptions{
		SkipSearchAttributes: true, // they are never encrypted
		Visitor: func(_ *proxy.VisitPayloadsContext, payloads []*common.Payload) ([]*common.Payload, error) {
			_, err := keys.Decode(payloads)
			return payloads, err
		},
	})
}

// completedPart returns the events up to the last completed workflow task, with the commands of that task. It is empty
// if no task has completed. No worker has acted on the later events, so they commit a new worker to nothing.
func completedPart(events []*history.HistoryEvent) []*history.HistoryEvent {
	for i, event := range slices.Backward(events) {
		if event.GetEventType() == enums.EVENT_TYPE_WORKFLOW_TASK_COMPLETED || recordsCommand(event) {
			return events[:i+1]
		}
	}
	return nil
}

// hasFailedTask reports whether a workflow task has failed since the last completed one. Temporal writes only the first
// of a series of failures to the history.
func hasFailedTask(events []*history.HistoryEvent) bool {
	later := events[len(completedPart(events)):]
	return slices.ContainsFunc(later, func(event *history.HistoryEvent) bool {
		failed := event.GetWorkflowTaskFailedEventAttributes()
		return failed != nil && !isDiscarded(failed.GetCause())
	})
}

// isDiscarded reports whether Temporal has dropped a task for a reason of its own, which it also records as a failure.
func isDiscarded(cause enums.WorkflowTaskFailedCause) bool {
	switch cause {
	case enums.WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW,
		enums.WORKFLOW_TASK_FAILED_CAUSE_RESET_STICKY_TASK_QUEUE,
		enums.WORKFLOW_TASK_FAILED_CAUSE_UNHANDLED_COMMAND,
		enums.WORKFLOW_TASK_FAILED_CAUSE_FORCE_CLOSE_COMMAND,
		enums.WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND:
		return true
	default:
		return false
	}
}

// recordsCommand reports whether an event of an open run stands for a command of the workflow. The list is that of the
// SDK's isCommandEvent, which is private, without the events that close a run.
func recordsCommand(event *history.HistoryEvent) bool {
	switch event.GetEventType() {
	case enums.EVENT_TYPE_ACTIVITY_TASK_SCHEDULED,
		enums.EVENT_TYPE_ACTIVITY_TASK_CANCEL_REQUESTED,
		enums.EVENT_TYPE_TIMER_STARTED,
		enums.EVENT_TYPE_TIMER_CANCELED,
		enums.EVENT_TYPE_MARKER_RECORDED,
		enums.EVENT_TYPE_START_CHILD_WORKFLOW_EXECUTION_INITIATED,
		enums.EVENT_TYPE_REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
		enums.EVENT_TYPE_SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_INITIATED,
		enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES,
		enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_COMPLETED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_REJECTED,
		enums.EVENT_TYPE_NEXUS_OPERATION_SCHEDULED,
		enums.EVENT_TYPE_NEXUS_OPERATION_CANCEL_REQUESTED:
		return true
	default:
		return false
	}
}

// closesRun reports whether an event is the last one of a run.
func closesRun(event *history.HistoryEvent) bool {
	kind := event.GetEventType()
	isTerminated := kind == enums.EVENT_TYPE_WORKFLOW_EXECUTION_TERMINATED
	return isTerminated || kind == enums.EVENT_TYPE_WORKFLOW_EXECUTION_TIMED_OUT || recordsReturn(event)
}

// recordsReturn reports whether an event says that the workflow's own code has ended the run.
func recordsReturn(event *history.HistoryEvent) bool {
	switch event.GetEventType() {
	case enums.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_FAILED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_CANCELED,
		enums.EVENT_TYPE_WORKFLOW_EXECUTION_CONTINUED_AS_NEW:
		return true
	default:
		return false
	}
}
