package fleet

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// Apply creates the proxy or updates its spec and labels; created reports whether this request
// started the workflow. A repeated request ID returns the same result while the proxy's latest
// run is retained. Errors: *v1.FieldError, *ConflictError, ErrUnavailable.
func (c *Client) Apply(
	ctx context.Context, p v1.Proxy, req Request,
) (applied v1.Proxy, created bool, err error) {
	if err := speccheck.Proxy(p); err != nil {
		return v1.Proxy{}, false, err
	}
	p.Metadata.Pool = "" // only a Pool creates members
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	id := proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name)
	release, err := c.updates.Acquire(ctx, id)
	if err != nil {
		return v1.Proxy{}, false, temporalerr.Translate(err)
	}
	defer release()
	r, err := c.apply(ctx, id, p, req)
	if errors.Is(err, ErrUnavailable) {
		err = fmt.Errorf("%w (the request may have been accepted; it is safe to retry)", err)
	}
	return r.Proxy, r.CreatedBy == req.ID, err
}

// apply sends an update-with-start. A redacted cloud-init or a precondition refers to an
// existing proxy, so those requests never start a workflow.
func (c *Client) apply(
	ctx context.Context, id string, p v1.Proxy, req Request,
) (proxy.UpdateResult, error) {
	opts := updateOptions(id, req.ID, proxy.UpdateApply, proxy.ApplyInput{
		Precondition: req.precondition(), Spec: p.Spec, Labels: p.Metadata.Labels,
	})
	if redacted := p.Spec.CloudInit.IsRedacted(); redacted || req.IfGeneration != 0 {
		h, err := c.temporal.UpdateWorkflow(ctx, opts)
		r, err := awaitResult(ctx, h, err)
		if redacted && errors.Is(err, ErrNotFound) {
			err = &v1.FieldError{
				Field: "spec.cloudInit.inline", Value: p.Spec.CloudInit.Inline,
				Problem: "is a redacted placeholder, but the proxy does not exist; send the actual content",
			}
		}
		return r, err
	}
	h, err := c.temporal.UpdateWithStartWorkflow(ctx, client.UpdateWithStartWorkflowOptions{
		StartWorkflowOperation: c.startOperation(id, p, req.ID), UpdateOptions: opts,
	})
	return awaitResult(ctx, h, err)
}

func (c *Client) startOperation(id string, p v1.Proxy, requestID string) client.WithStartWorkflowOperation {
	return c.temporal.NewWithStartWorkflowOperation(client.StartWorkflowOptions{
		ID: id, TaskQueue: c.taskQueue,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
		StaticSummary:            fmt.Sprintf("proxy %s/%s on %s", p.Metadata.Namespace, p.Metadata.Name, p.Spec.Provider),
		Memo:                     map[string]any{proxy.MemoProxy: initialMemo(p)},
	}, proxy.WorkflowType, proxy.Input{Spec: p.Spec, Labels: p.Metadata.Labels, RequestID: requestID})
}

// initialMemo is the proxy's visible state until a worker runs its first task.
func initialMemo(p v1.Proxy) v1.Proxy {
	return v1.Proxy{
		Metadata: v1.Metadata{
			Namespace: p.Metadata.Namespace, Name: p.Metadata.Name, Labels: p.Metadata.Labels, Generation: 1,
			Pool: p.Metadata.Pool,
		},
		Spec: p.Spec.Redacted(), Status: v1.ProxyStatus{Phase: v1.PhasePending},
	}
}
