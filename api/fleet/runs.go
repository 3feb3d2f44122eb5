package fleet

import (
	"context"
	"fmt"
	"strings"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
)

// isOpen includes a run that an operator has paused, which still owns its instance or its members.
func isOpen(info *workflow.WorkflowExecutionInfo) bool {
	status := info.GetStatus()
	return status == enums.WORKFLOW_EXECUTION_STATUS_RUNNING || status == enums.WORKFLOW_EXECUTION_STATUS_PAUSED
}

// description is a run with its pending tasks and activities.
type description = workflowservice.DescribeWorkflowExecutionResponse

// openRun describes a workflow's open run. It returns ErrNotFound only if the workflow has ended or
// never existed. A run that has continued as new always has a successor, so failing to see that
// successor is ErrUnavailable.
func (c *Client) openRun(ctx context.Context, id string) (*workflow.WorkflowExecutionInfo, error) {
	d, err := c.describeOpen(ctx, id)
	return d.GetWorkflowExecutionInfo(), err
}

// describeOpen is like openRun, but returns the whole description.
func (c *Client) describeOpen(ctx context.Context, id string) (*description, error) {
	d, err := c.describeLatest(ctx, id)
	if err != nil {
		return nil, err
	}
	switch info := d.GetWorkflowExecutionInfo(); {
	case isOpen(info):
		return d, nil
	case info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW:
		return nil, runReplacedError(id)
	default:
		_, name, _ := strings.Cut(id, "/") // an ID is kind/namespace/name
		return nil, fmt.Errorf("%w: %s", ErrNotFound, name)
	}
}

func runReplacedError(id string) error {
	return fmt.Errorf("%w: %s started another run while it was being read; try again", ErrUnavailable, id)
}

func pausedError(id string) error {
	return fmt.Errorf("%w: the workflow %s is paused; unpause it in Temporal", ErrUnavailable, id)
}

// describeLatest describes a workflow's latest run. The server resolves the run and then reads it, so
// a continue-as-new or reset in between makes the workflow look closed. A closed result is
// therefore confirmed by a second read.
func (c *Client) describeLatest(ctx context.Context, id string) (*description, error) {
	first, err := c.describeRun(ctx, id, "")
	if err != nil || isOpen(first.GetWorkflowExecutionInfo()) {
		return first, err
	}
	second, err := c.describeRun(ctx, id, "")
	if err != nil || isOpen(second.GetWorkflowExecutionInfo()) {
		return second, err
	}
	if runIDOf(second) != runIDOf(first) {
		return nil, runReplacedError(id)
	}
	return second, nil
}

func runIDOf(d *description) string { return d.GetWorkflowExecutionInfo().GetExecution().GetRunId() }

func (c *Client) describe(ctx context.Context, id, run string) (*workflow.WorkflowExecutionInfo, error) {
	d, err := c.describeRun(ctx, id, run)
	return d.GetWorkflowExecutionInfo(), err
}

func (c *Client) describeRun(ctx context.Context, id, run string) (*description, error) {
	d, err := c.temporal.DescribeWorkflow(ctx, id, run)
	if err != nil {
		return nil, temporalerr.Translate(err)
	}
	return d.RawResponse, nil
}
