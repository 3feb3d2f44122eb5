package realserver

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/protobuf/types/known/timestamppb"
)

const (
	// A failed test logs the last loggedEvents events of each of loggedWorkflows open workflows.
	loggedWorkflows = 8
	loggedEvents    = 40
)

// logWorkflowsIfFailed logs what the test's open workflows did last, and what they wait for. The
// server ends with the tests, so nothing else remains to explain a rare failure.
func (fx *fixture) logWorkflowsIfFailed() {
	if !fx.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(fx.t.Context()), waitFor)
	defer cancel()
	open, err := fx.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query:    fmt.Sprintf("TaskQueue = %q AND ExecutionStatus = 'Running'", fx.queue),
		PageSize: loggedWorkflows,
	})
	if err != nil {
		fx.t.Logf("listing the test's workflows: %v", err)
		return
	}
	for _, info := range open.Executions {
		report, err := fx.reportOn(ctx, info.Execution)
		if err != nil {
			report = err.Error()
		}
		fx.t.Logf("%s at %s:\n%s", info.Execution.WorkflowId, timeOfDay(timestamppb.Now()), report)
	}
}

func (fx *fixture) reportOn(ctx context.Context, run *common.WorkflowExecution) (string, error) {
	var lines []string
	events := fx.temporal.GetWorkflowHistory(
		ctx, run.WorkflowId, run.RunId, false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for events.HasNext() {
		event, err := events.Next()
		if err != nil {
			return "", err
		}
		lines = append(lines, eventLine(event))
	}
	lines = lines[max(0, len(lines)-loggedEvents):]

	described, err := fx.temporal.DescribeWorkflow(ctx, run.WorkflowId, run.RunId)
	if err != nil {
		return "", err
	}
	for _, a := range described.RawResponse.PendingActivities {
		lines = append(lines, fmt.Sprintf("pending: %s is %s; attempt %d, last started at %s, after %q",
			a.ActivityType.Name, a.State, a.Attempt, timeOfDay(a.LastStartedTime), a.LastFailure.GetMessage()))
	}
	return strings.Join(lines, "\n"), nil
}

func eventLine(event *history.HistoryEvent) string {
	line := fmt.Sprintf("%s %s", timeOfDay(event.EventTime), event.EventType)
	if scheduled := event.GetActivityTaskScheduledEventAttributes(); scheduled != nil {
		return line + " " + scheduled.ActivityType.Name
	}
	if started := event.GetActivityTaskStartedEventAttributes(); started.GetLastFailure() != nil {
		return fmt.Sprintf("%s: attempt %d, after %q", line, started.Attempt, started.LastFailure.Message)
	}
	if failed := event.GetWorkflowTaskFailedEventAttributes(); failed != nil {
		return fmt.Sprintf("%s: %q", line, failed.Failure.GetMessage())
	}
	return line
}

func timeOfDay(at *timestamppb.Timestamp) string {
	if at == nil {
		return "no time"
	}
	return at.AsTime().Format(time.TimeOnly + ".000")
}
