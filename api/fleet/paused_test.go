package fleet

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
)

// listingClient lists one workflow for each of its responses.
type listingClient struct{ describeClient }

func (c *listingClient) ListWorkflow(
	context.Context, *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	rows := slices.Repeat([]*workflow.WorkflowExecutionInfo{{}}, len(c.responses))
	return &workflowservice.ListWorkflowExecutionsResponse{Executions: rows}, nil
}

func TestPauses_DescribesOnlyAFewOfAPausedFleet(t *testing.T) {
	t.Parallel()
	const size = 100
	temporal := new(listingClient)
	temporal.responses = slices.Repeat([]runState{{"1", enums.WORKFLOW_EXECUTION_STATUS_PAUSED}}, size)
	pauses, err := Pauses(t.Context(), New(temporal, "test"))
	require.NoError(t, err)
	require.Len(t, pauses, maxPauses)
	require.Len(t, temporal.responses, size-maxPauses)
}
