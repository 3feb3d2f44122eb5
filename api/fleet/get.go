package fleet

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Get returns a proxy whose workflow is open. It reads primary storage, so it is strongly
// consistent and needs no worker. Errors: ErrNotFound, ErrUnavailable.
func (c *Client) Get(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	info, err := c.openRun(ctx, proxy.WorkflowID(namespace, name))
	if err != nil {
		return v1.Proxy{}, err
	}
	return c.reader.Proxy(info)
}

// Timeline returns a proxy's recent events, oldest first. It needs a worker.
// Errors: ErrNotFound, ErrUnavailable.
func (c *Client) Timeline(ctx context.Context, namespace, name string) (events []v1.Event, err error) {
	return queryTimeline[v1.Event](ctx, c, proxy.WorkflowID(namespace, name))
}

// maxQueries bounds the queries for one timeline. Each further one needs the run to be replaced again.
const maxQueries = 3

// queryTimeline queries a workflow's open run. The server rejects the query if the run that it resolved
// has closed, also when a continue-as-new or a reset has just replaced that run. A rejection therefore
// means that the workflow has ended only if openRun agrees.
func queryTimeline[E any](ctx context.Context, c *Client, workflowID string) ([]E, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	for range maxQueries {
		resp, err := c.temporal.QueryWorkflowWithOptions(ctx, &client.QueryWorkflowWithOptionsRequest{
			WorkflowID: workflowID, QueryType: proxy.QueryTimeline,
			QueryRejectCondition: enums.QUERY_REJECT_CONDITION_NOT_OPEN,
		})
		if err != nil {
			return nil, temporalerr.Translate(err)
		}
		if resp.QueryRejected == nil {
			var events []E
			err = resp.QueryResult.Get(&events)
			return events, err
		}
		if resp.QueryRejected.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_PAUSED {
			return nil, pausedError(workflowID)
		}
		if _, err := c.openRun(ctx, workflowID); err != nil {
			return nil, err
		}
	}
	return nil, runReplacedError(workflowID)
}

// WaitGone blocks until the proxy's workflow has closed. It returns a *LeftError if cleanup was
// skipped, and another error if the workflow was terminated, which also leaves the instance
// behind.
func (c *Client) WaitGone(ctx context.Context, namespace, name string) error {
	var r proxy.Result
	id := proxy.WorkflowID(namespace, name)
	err := c.temporal.GetWorkflow(ctx, id, "").Get(ctx, &r)
	if failure, ok := errors.AsType[*temporal.WorkflowExecutionError](err); ok {
		return fmt.Errorf("the workflow of %s/%s closed before its instance was deleted: %w", namespace, name, failure)
	}
	switch err = temporalerr.Translate(err); {
	case errors.Is(err, ErrNotFound):
		return nil
	case err == nil && r.LeftBehind != "":
		p, _ := c.finalState(ctx, id) // best effort
		return &LeftError{Proxy: p, Left: r.LeftBehind, Reason: r.Reason}
	default:
		return err
	}
}

// finalState returns the proxy as its latest run last published it.
func (c *Client) finalState(ctx context.Context, id string) (v1.Proxy, error) {
	info, err := c.describe(ctx, id, "")
	if err != nil {
		return v1.Proxy{}, err
	}
	return c.reader.Proxy(info)
}

// Ready returns nil if Temporal is reachable. It makes the call with which the SDK connects,
// because Temporal Cloud denies CheckHealth to an API key that is limited to a namespace.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.temporal.WorkflowService().GetSystemInfo(ctx, &workflowservice.GetSystemInfoRequest{})
	return temporalerr.Translate(err)
}
