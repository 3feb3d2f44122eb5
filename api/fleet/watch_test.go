package fleet

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// openRunsClient lists proxies whose name and UID are a provider's name followed by a digit.
type openRunsClient struct {
	client.Client
	names []string
	err   error
}

func (s *openRunsClient) ListWorkflow(
	_ context.Context, req *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	resp := new(workflowservice.ListWorkflowExecutionsResponse)
	for _, name := range s.names {
		provider := name[:len(name)-1]
		if _, wanted, ok := strings.Cut(req.GetQuery(), "ProxyProvider = "); ok && wanted != "'"+provider+"'" {
			continue
		}
		memo, err := converter.GetDefaultDataConverter().ToPayload(v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: name, UID: name}, Spec: v1.ProxySpec{Provider: provider},
		})
		if err != nil {
			return nil, err
		}
		resp.Executions = append(resp.Executions, &workflow.WorkflowExecutionInfo{
			Execution: &common.WorkflowExecution{WorkflowId: proxy.WorkflowID("default", name), RunId: name},
			Memo:      &common.Memo{Fields: map[string]*common.Payload{proxy.MemoProxy: memo}},
			Status:    enums.WORKFLOW_EXECUTION_STATUS_RUNNING, StartTime: timestamppb.New(time.Now()),
		})
	}
	return resp, s.err
}

// partialKeyConverter lacks the codec key of the proxy gcp2.
type partialKeyConverter struct{ converter.DataConverter }

func (c partialKeyConverter) FromPayload(p *common.Payload, out any) error {
	if bytes.Contains(p.GetData(), []byte("gcp2")) {
		return converter.NewWorkflowTaskFailureError(errors.New("no key"))
	}
	return c.DataConverter.FromPayload(p, out)
}

func TestCached_ServesSweeps(t *testing.T) {
	t.Parallel()
	allKeys := converter.GetDefaultDataConverter()
	for name, tc := range map[string]struct {
		converter converter.DataConverter
		want      []string
	}{
		"readable":          {allKeys, []string{"gcp1", "gcp2"}},
		"missing codec key": {partialKeyConverter{allKeys}, []string{"gcp1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			temporal := &openRunsClient{names: []string{"aws1", "gcp1", "gcp2"}}
			c := New(temporal, "test", WithDataConverter(tc.converter))
			nameOf := func(p v1.Proxy) string { return p.Metadata.Name }
			names, err := Cached(t.Context(), c, "gcp", nameOf)
			require.NoError(t, err)
			require.Equal(t, tc.want, names)
			uids, err := CachedUIDs(t.Context(), c)
			require.NoError(t, err)
			require.Equal(t, map[string]bool{"aws1": true, "gcp1": true, "gcp2": true}, uids)

			temporal.err = serviceerror.NewUnavailable("down")
			_, err = Cached(t.Context(), c, "gcp", nameOf)
			require.ErrorIs(t, err, ErrUnavailable, "a sweep must not act on an old listing")
			_, err = CachedUIDs(t.Context(), c)
			require.ErrorIs(t, err, ErrUnavailable)
		})
	}
}

func TestShared_DoesNotCopyProxies(t *testing.T) {
	t.Parallel()
	c := New(&openRunsClient{names: []string{"aws1", "gcp1"}}, "test")
	shared, err := c.Shared(t.Context(), "gcp")
	require.NoError(t, err)
	listing, err := c.Follow(t.Context())
	require.NoError(t, err)
	require.Len(t, shared, 1)
	require.Same(t, listing.Proxies[1], shared[0])
}
