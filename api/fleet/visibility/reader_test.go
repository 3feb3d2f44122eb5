package visibility

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// pagingClient returns pages of two workflows each, followed by failure if it is set.
type pagingClient struct {
	client.Client
	pages   int
	failure error
	tokens  []string
}

func (p *pagingClient) ListWorkflow(
	_ context.Context, r *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	p.tokens = append(p.tokens, string(r.GetNextPageToken()))
	n := len(p.tokens)
	if p.failure != nil && n > p.pages {
		return nil, p.failure
	}
	page := &workflowservice.ListWorkflowExecutionsResponse{}
	for i := range 2 {
		id := strconv.Itoa(n) + "-" + strconv.Itoa(i)
		page.Executions = append(page.Executions, &workflow.WorkflowExecutionInfo{
			Execution: &common.WorkflowExecution{WorkflowId: id},
		})
	}
	if n < p.pages || p.failure != nil {
		page.NextPageToken = []byte(strconv.Itoa(n))
	}
	return page, nil
}

func TestScan_ReadsPagesInOrder(t *testing.T) {
	t.Parallel()
	p := &pagingClient{pages: 3}
	var ids []string
	for info, err := range NewReader(p).Scan(t.Context(), "") {
		require.NoError(t, err)
		ids = append(ids, info.GetExecution().GetWorkflowId())
	}
	require.Equal(t, []string{"1-0", "1-1", "2-0", "2-1", "3-0", "3-1"}, ids)
	require.Equal(t, []string{"", "1", "2"}, p.tokens)
}

func TestScan_YieldsPageError(t *testing.T) {
	t.Parallel()
	p := &pagingClient{pages: 2, failure: serviceerror.NewUnavailable("unreachable")}
	var last error
	for _, err := range NewReader(p).Scan(t.Context(), "") {
		last = err
	}
	require.ErrorIs(t, last, fleeterr.ErrUnavailable)
	_, err := Collect(t.Context(), NewReader(&pagingClient{failure: p.failure}), "", WithOpenProxy)
	require.ErrorIs(t, err, fleeterr.ErrUnavailable)
}

func TestScan_StopsWhenCallerBreaks(t *testing.T) {
	t.Parallel()
	p := &pagingClient{pages: 100}
	for _, err := range NewReader(p).Scan(t.Context(), "") {
		require.NoError(t, err)
		break
	}
	require.Len(t, p.tokens, 1)
}
