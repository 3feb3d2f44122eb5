package fleet

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"google.golang.org/grpc"
)

// largeFleet lists n running workflows, newest first, and counts their reads.
type largeFleet struct {
	client.Client

	n        int
	attempts map[string]int32 // of the pending tasks
	reads    int
}

func runningInfo(id string) *workflow.WorkflowExecutionInfo {
	return &workflow.WorkflowExecutionInfo{
		Execution: &common.WorkflowExecution{WorkflowId: id}, Status: enums.WORKFLOW_EXECUTION_STATUS_RUNNING,
	}
}

func (f *largeFleet) ListWorkflow(
	_ context.Context, r *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	page := new(workflowservice.ListWorkflowExecutionsResponse)
	from, _ := strconv.Atoi(string(r.GetNextPageToken()))
	to := min(from+int(r.GetPageSize()), f.n)
	for i := from; i < to; i++ {
		page.Executions = append(page.Executions, runningInfo(fmt.Sprint("w", i)))
	}
	if to < f.n {
		page.NextPageToken = []byte(strconv.Itoa(to))
	}
	return page, nil
}

func (f *largeFleet) DescribeWorkflow(_ context.Context, id, _ string) (*client.WorkflowExecutionDescription, error) {
	f.reads++
	return &client.WorkflowExecutionDescription{RawResponse: &description{
		WorkflowExecutionInfo: runningInfo(id),
		PendingWorkflowTask:   &workflow.PendingWorkflowTaskInfo{Attempt: f.attempts[id]},
	}}, nil
}

func (*largeFleet) WorkflowService() workflowservice.WorkflowServiceClient { return failedHistories{} }

// failedHistories end in a signal, which follows a failed task.
type failedHistories struct {
	workflowservice.WorkflowServiceClient
}

func (failedHistories) GetWorkflowExecutionHistoryReverse(
	context.Context, *workflowservice.GetWorkflowExecutionHistoryReverseRequest, ...grpc.CallOption,
) (*workflowservice.GetWorkflowExecutionHistoryReverseResponse, error) {
	failed := &history.HistoryEvent_WorkflowTaskFailedEventAttributes{
		WorkflowTaskFailedEventAttributes: &history.WorkflowTaskFailedEventAttributes{
			Cause: enums.WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR,
		},
	}
	events := []*history.HistoryEvent{{EventType: enums.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED}, {Attributes: failed}}
	return &workflowservice.GetWorkflowExecutionHistoryReverseResponse{History: &history.History{Events: events}}, nil
}

func TestTaskFinder_ReachesEveryWorkflowWithBoundedReads(t *testing.T) {
	t.Parallel()
	server := &largeFleet{n: 4 * taskPageSize, attempts: map[string]int32{"w0": failingAttempts - 1}}
	finder := NewTaskFinder(New(server, "test"), "default")
	find := func() (ids []string) {
		server.reads = 0
		tasks, err := finder.Find(t.Context())
		require.NoError(t, err)
		require.LessOrEqual(t, server.reads, 2*taskPageSize+maxFailing)
		for _, task := range tasks {
			require.Equal(t, enums.WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR, task.Cause)
			ids = append(ids, task.WorkflowID)
		}
		return ids
	}

	server.attempts["w199"] = failingAttempts
	require.Empty(t, find())
	require.Empty(t, find())
	require.Equal(t, []string{"w199"}, find())

	server.attempts["w1"] = failingAttempts
	require.Equal(t, []string{"w199", "w1"}, find(), "the known and the newest are read each time")

	clear(server.attempts)
	require.Empty(t, find())

	for i := range server.n {
		server.attempts[fmt.Sprint("w", i)] = failingAttempts
	}
	require.Len(t, find(), maxFailing)
}
