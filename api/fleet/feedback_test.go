package fleet

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/serviceerror"
	workflowpb "go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/workflows/installation"
)

// installedTemporal lists the workflows of some installations, and records which was described last.
type installedTemporal struct {
	client.Client
	names     []string
	described string
}

func (c *installedTemporal) ListWorkflow(
	context.Context, *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	var page workflowservice.ListWorkflowExecutionsResponse
	for _, name := range c.names {
		page.Executions = append(page.Executions, &workflowpb.WorkflowExecutionInfo{
			Execution: &common.WorkflowExecution{WorkflowId: installation.WorkflowID(name)},
		})
	}
	return &page, nil
}

func (c *installedTemporal) DescribeWorkflow(
	_ context.Context, id, _ string,
) (*client.WorkflowExecutionDescription, error) {
	c.described = id
	return nil, serviceerror.NewNotFound("workflow not found")
}

func TestBans_LooksUpInstallationIfClientHasNone(t *testing.T) {
	t.Parallel()
	temporal := &installedTemporal{names: []string{"shop"}}
	_, err := New(temporal, "").Bans(t.Context(), 0)
	require.NoError(t, err)
	require.Equal(t, "feedback/shop", temporal.described)

	_, err = New(&installedTemporal{}, "").Bans(t.Context(), 0)
	require.ErrorIs(t, err, ErrUnavailable)
}
