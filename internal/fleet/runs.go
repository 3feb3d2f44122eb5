package fleet

import (
	"context"
	"fmt"
	"strings"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"

	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
)

// openRun describes a workflow's open run. It returns ErrNotFound only if the workflow has ended or
// never existed. A run that has continued as new always has a successor, so failing to see that
// successor is ErrUnavailable.
func (c *Client) openRun(ctx context.Context, id string) (*workflow.WorkflowExecutionInfo, error) {
	info, err := c.latestRun(ctx, id)
	if err != nil {
		return nil, err
	}
	switch info.GetStatus() {
	case enums.WORKFLOW_EXECUTION_STATUS_RUNNING:
		return info, nil
	case enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW:
		return nil, runReplacedError(id)
	default:
		_, name, _ := strings.Cut(id, "/") // an ID is kind/namespace/name
		return nil, fmt.Errorf("%w: %s", ErrNotFound, name)
	}
}

func runReplacedError(id string) error {
	return fmt.Errorf("%w: %s started another run while it was being read; try again", ErrUnavailable, id)
}

// latestRun describes a workflow's latest run. The server resolves the run and then reads it, so
// a continue-as-new or reset in between makes the workflow look closed. A closed result is
// therefore confirmed by a second read.
func (c *Client) latestRun(ctx context.Context, id string) (*workflow.WorkflowExecutionInfo, error) {
	first, err := c.describe(ctx, id, "")
	if err != nil || first.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_RUNNING {
		return first, err
	}
	second, err := c.describe(ctx, id, "")
	if err != nil || second.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_RUNNING {
		return second, err
	}
	if second.GetExecution().GetRunId() != first.GetExecution().GetRunId() {
		return nil, runReplacedError(id)
	}
	return second, nil
}

func (c *Client) describe(ctx context.Context, id, run string) (*workflow.WorkflowExecutionInfo, error) {
	d, err := c.temporal.DescribeWorkflow(ctx, id, run)
	if err != nil {
		return nil, fleeterr.Translate(err)
	}
	return d.RawResponse.GetWorkflowExecutionInfo(), nil
}
