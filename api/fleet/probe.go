package fleet

import (
	"context"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// RequestProbe starts a probe of one proxy and a check of its instance, unless one is running or
// has just finished. It does not wait for the result, and a deleted proxy is not an error.
// Errors: ErrUnavailable.
func (c *Client) RequestProbe(ctx context.Context, namespace, name string) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	_, err := c.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: health.ProbeWorkflowID(namespace, name), TaskQueue: c.taskQueue, WorkflowExecutionTimeout: health.Within,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
		StaticSummary:            "probe a proxy that a gateway ejected",
	}, health.ProbeWorkflowType, healthact.ProbeInput{Namespace: namespace, Name: name})
	return temporalerr.Translate(err)
}
