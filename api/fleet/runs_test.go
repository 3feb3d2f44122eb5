package fleet

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/query/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// queryClient rejects a query for each status in rejections, and then answers with one event.
type queryClient struct {
	describeClient
	rejections []enums.WorkflowExecutionStatus
}

func (q *queryClient) QueryWorkflowWithOptions(
	context.Context, *client.QueryWorkflowWithOptionsRequest,
) (*client.QueryWorkflowWithOptionsResponse, error) {
	if len(q.rejections) > 0 {
		rejected := &query.QueryRejected{Status: q.rejections[0]}
		q.rejections = q.rejections[1:]
		return &client.QueryWorkflowWithOptionsResponse{QueryRejected: rejected}, nil
	}
	payloads, err := converter.GetDefaultDataConverter().ToPayloads([]struct{}{{}})
	return &client.QueryWorkflowWithOptionsResponse{QueryResult: client.NewValue(payloads)}, err
}

func TestReads_TellAReplacedRunFromAClosedWorkflow(t *testing.T) {
	t.Parallel()
	proxyMemo, err := converter.GetDefaultDataConverter().ToPayload(v1.Proxy{})
	require.NoError(t, err)
	poolMemo, err := converter.GetDefaultDataConverter().ToPayload(v1.Pool{})
	require.NoError(t, err)
	memo := map[string]*common.Payload{proxy.MemoProxy: proxyMemo, pool.MemoPool: poolMemo}

	reads := map[string]func(*Client) error{
		"Get": func(c *Client) error {
			_, err := c.Get(t.Context(), "default", "a")
			return err
		},
		"GetPool": func(c *Client) error {
			_, err := c.GetPool(t.Context(), "default", "a")
			return err
		},
		"Timeline": func(c *Client) error {
			_, err := c.Timeline(t.Context(), "default", "a")
			return err
		},
		"PoolTimeline": func(c *Client) error {
			_, err := c.PoolTimeline(t.Context(), "default", "a")
			return err
		},
	}
	for name, tc := range map[string]struct {
		responses []runState
		want      error
	}{
		"continued as new":       {[]runState{{"1", continued}, {"2", running}}, nil},
		"reset":                  {[]runState{{"1", terminated}, {"2", running}}, nil},
		"closed":                 {[]runState{{"1", terminated}, {"1", terminated}}, ErrNotFound},
		"next run is not seen":   {[]runState{{"1", continued}, {"1", continued}}, ErrUnavailable},
		"continued as new twice": {[]runState{{"1", continued}, {"2", continued}}, ErrUnavailable},
	} {
		for readName, read := range reads {
			t.Run(name+"/"+readName, func(t *testing.T) {
				t.Parallel()
				temporal := &queryClient{
					describeClient: describeClient{responses: tc.responses, memo: memo},
					rejections:     []enums.WorkflowExecutionStatus{tc.responses[0].status},
				}
				require.ErrorIs(t, read(New(temporal, "test")), tc.want)
			})
		}
	}
}

func TestTimeline_GivesUpWhenEveryRunIsReplaced(t *testing.T) {
	t.Parallel()
	temporal := new(queryClient)
	for range maxQueries {
		temporal.rejections = append(temporal.rejections, continued)
		temporal.responses = append(temporal.responses, runState{"next", running})
	}
	_, err := New(temporal, "test").Timeline(t.Context(), "default", "a")
	require.ErrorIs(t, err, ErrUnavailable)
}

func TestFind_DoesNotReportAContinuedMemberAsGone(t *testing.T) {
	t.Parallel()
	temporal := &describeClient{responses: []runState{{"1", continued}, {"1", continued}}}
	_, err := MembersOf(New(temporal, "test")).Find(t.Context(), "default", "a")
	require.ErrorIs(t, err, ErrUnavailable)
}

func TestPausedProxy_StillOwnsItsInstance(t *testing.T) {
	t.Parallel()
	const paused = enums.WORKFLOW_EXECUTION_STATUS_PAUSED
	temporal := &queryClient{
		describeClient: describeClient{responses: []runState{{"1", paused}, {"1", paused}}},
		rejections:     []enums.WorkflowExecutionStatus{paused},
	}
	owner, err := New(temporal, "test").Owner(t.Context(), "default/a", "life")
	require.NoError(t, err)
	require.True(t, owner.Running)
	require.False(t, owner.Ended)

	_, err = New(temporal, "test").Timeline(t.Context(), "default", "a")
	require.ErrorContains(t, err, "proxy/default/a is paused")
}
