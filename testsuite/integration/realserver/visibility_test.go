package realserver

import (
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/protobuf/proto"
)

// awaitVisibility waits until Visibility, which is eventually consistent, has the status
// and memo of the proxy's latest run and shows every earlier run as closed.
func (fx *fixture) awaitVisibility() {
	fx.t.Helper()
	require.EventuallyWithT(fx.t, func(t *assert.CollectT) {
		want := fx.describe().GetWorkflowExecutionInfo()
		page, err := fx.temporal.ListWorkflow(fx.t.Context(), &workflowservice.ListWorkflowExecutionsRequest{
			Query: "WorkflowId = '" + fx.id() + "'",
		})
		require.NoError(t, err)
		current := false
		for _, got := range page.GetExecutions() {
			closed := got.GetStatus() != enums.WORKFLOW_EXECUTION_STATUS_RUNNING
			if got.GetExecution().GetRunId() == want.GetExecution().GetRunId() {
				current = got.GetStatus() == want.GetStatus() && (closed || proto.Equal(got.GetMemo(), want.GetMemo()))
			} else {
				require.True(t, closed, "an earlier run is listed as running")
			}
		}
		require.True(t, current, "the latest run is missing or stale")
	}, waitFor, tick)
}
