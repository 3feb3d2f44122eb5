package fleet

import (
	"context"
	"errors"
	"maps"
	"slices"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
)

const (
	// failingAttempts is the attempt from which a task keeps failing. Earlier ones also follow the restart of a worker or
	// of Temporal.
	failingAttempts = 4
	// taskPageSize bounds the reads of one search, which has two pages.
	taskPageSize = 50
	// maxFailing bounds the workflows that are followed when a whole fleet fails alike.
	maxFailing = 5
)

// FailingTask is a workflow whose next task keeps failing, so that it does nothing.
type FailingTask struct {
	WorkflowID string
	// Cause is unspecified if the task times out, or its failure was not found.
	Cause enums.WorkflowTaskFailedCause
}

// TaskFinder finds the workflows whose tasks keep failing. It is not safe for concurrent use.
//
// Visibility cannot tell them on every supported server, and a worker's own knowledge would not reach an API in another
// process. So it reads the workflows, a few at a time: those that were failing, the newest, and the next of the others.
type TaskFinder struct {
	c         *Client
	namespace string

	failing  []FailingTask
	nextPage []byte // nil to go on after the first page
}

// NewTaskFinder returns a TaskFinder for c's task queue in a Temporal namespace.
func NewTaskFinder(c *Client, namespace string) *TaskFinder {
	return &TaskFinder{c: c, namespace: namespace}
}

// Find returns the first few failing workflows. In a fleet of more than 100, it takes several calls to reach each.
func (f *TaskFinder) Find(ctx context.Context) ([]FailingTask, error) {
	ids, err := f.candidates(ctx)
	if err != nil {
		return nil, err
	}

	var failing []FailingTask
	for _, id := range ids {
		d, err := f.c.describeRun(ctx, id, "")
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		info := d.GetWorkflowExecutionInfo()
		isRunning := info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_RUNNING
		if !isRunning || d.GetPendingWorkflowTask().GetAttempt() < failingAttempts {
			continue
		}
		cause, err := f.causeOf(ctx, info.GetExecution())
		if err != nil {
			return nil, err
		}
		failing = append(failing, FailingTask{id, cause})
		if len(failing) == maxFailing {
			break
		}
	}
	f.failing = failing
	return failing, nil
}

// candidates puts the known failures first, so that a problem keeps its subject.
func (f *TaskFinder) candidates(ctx context.Context) (ids []string, _ error) {
	query := "ExecutionStatus = 'Running' AND " + f.c.onOwnQueue()
	first, err := f.c.reader.ListPage(ctx, query, taskPageSize, nil)
	if err != nil {
		return nil, err
	}
	runs := first.GetExecutions()

	token := f.nextPage
	if len(token) == 0 {
		token = first.GetNextPageToken()
	}
	f.nextPage = nil // a token that the server refuses is not sent again
	if len(token) > 0 {
		next, err := f.c.reader.ListPage(ctx, query, taskPageSize, token)
		if err != nil {
			return nil, err
		}
		runs = append(runs, next.GetExecutions()...)
		f.nextPage = next.GetNextPageToken()
	}

	listed := map[string]bool{}
	for _, info := range runs {
		listed[info.GetExecution().GetWorkflowId()] = true
	}
	for _, task := range f.failing {
		ids = append(ids, task.WorkflowID)
		delete(listed, task.WorkflowID)
	}
	return append(ids, slices.Sorted(maps.Keys(listed))...), nil
}

// causeOf leaves out the failure's message, which may quote a spec. Only the first of a series of failures is in the
// history.
func (f *TaskFinder) causeOf(
	ctx context.Context, run *common.WorkflowExecution,
) (enums.WorkflowTaskFailedCause, error) {
	const maxEvents = 200
	page, err := f.c.temporal.WorkflowService().GetWorkflowExecutionHistoryReverse(ctx,
		&workflowservice.GetWorkflowExecutionHistoryReverseRequest{
			Namespace: f.namespace, Execution: run, MaximumPageSize: maxEvents,
		})
	for _, event := range page.GetHistory().GetEvents() {
		if event.GetEventType() == enums.EVENT_TYPE_WORKFLOW_TASK_COMPLETED {
			break
		}
		if failed := event.GetWorkflowTaskFailedEventAttributes(); failed != nil {
			return failed.GetCause(), nil
		}
	}
	return enums.WORKFLOW_TASK_FAILED_CAUSE_UNSPECIFIED, temporalerr.Translate(err)
}
