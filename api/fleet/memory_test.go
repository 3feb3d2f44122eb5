package fleet

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const totalPages = 6

// weakPageClient serves pages of one proxy, and checks that earlier pages are collectable.
type weakPageClient struct {
	client.Client
	t      *testing.T
	failAt int // number of the page that fails, or 0
	served []weak.Pointer[workflow.WorkflowExecutionInfo]
}

func (s *weakPageClient) ListWorkflow(
	_ context.Context, _ *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	runtime.GC()
	for i, page := range s.served[:max(0, len(s.served)-1)] { // the last one may still be in a register
		require.Nil(s.t, page.Value(), "page %d is still referenced when page %d is requested", i+1, len(s.served)+1)
	}
	number := len(s.served) + 1
	if number == s.failAt {
		return nil, errors.New("unreachable")
	}
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: fmt.Sprintf("p%d", number), UID: fmt.Sprint(number)}}
	memo, err := converter.GetDefaultDataConverter().ToPayload(p)
	require.NoError(s.t, err)
	info := &workflow.WorkflowExecutionInfo{
		Execution: &common.WorkflowExecution{WorkflowId: proxy.WorkflowID("default", p.Metadata.Name)},
		Memo:      &common.Memo{Fields: map[string]*common.Payload{proxy.MemoProxy: memo}},
	}
	s.served = append(s.served, weak.Make(info))
	resp := &workflowservice.ListWorkflowExecutionsResponse{Executions: []*workflow.WorkflowExecutionInfo{info}}
	if number < totalPages {
		resp.NextPageToken = []byte{byte(number)}
	}
	return resp, nil
}

func TestList_HoldsOnePageAtATime(t *testing.T) {
	t.Parallel()
	for name, list := range map[string]func(context.Context, *Client) (int, error){
		"all": func(ctx context.Context, c *Client) (int, error) {
			all, err := c.List(ctx, "")
			return len(all), err
		},
		"by provider": func(ctx context.Context, c *Client) (int, error) {
			all, err := c.OfProvider(ctx, "local")
			return len(all), err
		},
		"names": func(ctx context.Context, c *Client) (int, error) {
			all, err := AllPhases(ctx, c, "local", func(p v1.Proxy) string { return p.Metadata.Name })
			return len(all), err
		},
		"UIDs": func(ctx context.Context, c *Client) (int, error) {
			all, err := c.OpenUIDs(ctx)
			return len(all), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found, err := list(t.Context(), New(&weakPageClient{t: t}, "test"))
			require.NoError(t, err)
			require.Equal(t, totalPages, found)

			found, err = list(t.Context(), New(&weakPageClient{t: t, failAt: 3}, "test"))
			require.ErrorContains(t, err, "unreachable")
			require.Zero(t, found, "no partial result")
		})
	}
}
