package fleet

import (
	"context"
	"crypto/rand"
	"errors"

	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Replace deletes a proxy's instance and creates a new one.
// Errors: ErrNotFound, *v1.FieldError, ErrUnavailable, or *ConflictError if the proxy has no
// instance or is being deleted.
func (c *Client) Replace(
	ctx context.Context, namespace, name, reason string, r Request,
) (v1.Proxy, error) {
	in := proxy.ReplaceInput{Precondition: r.precondition(), Reason: reason, Force: r.Force}
	return c.ReplaceInstance(ctx, namespace, name, r.ID, in)
}

// ReplaceInstance is like Replace, but returns a *ConflictError if the instance or the proxy
// identified by in has since been recreated.
func (c *Client) ReplaceInstance(
	ctx context.Context, namespace, name, requestID string, in proxy.ReplaceInput,
) (v1.Proxy, error) {
	opts := updateOptions(proxy.WorkflowID(namespace, name), requestID, proxy.UpdateReplace, in)
	return c.validateAndSend(ctx, v1.Why{Reason: in.Reason}, opts)
}

// Retry retries a proxy's failed operation now. Errors are as for Replace, except that it is
// allowed in every phase.
func (c *Client) Retry(
	ctx context.Context, namespace, name, reason string, r Request,
) (v1.Proxy, error) {
	opts := updateOptions(proxy.WorkflowID(namespace, name), r.ID, proxy.UpdateRetry,
		proxy.ReasonInput{Precondition: r.precondition(), Reason: reason})
	return c.validateAndSend(ctx, v1.Why{Reason: reason}, opts)
}

// Hold removes a proxy from discovery for a duration or until Resume. It overrides any earlier
// hold. Errors are as for Replace.
func (c *Client) Hold(
	ctx context.Context, namespace, name string, h v1.Hold, r Request,
) (v1.Proxy, error) {
	opts := updateOptions(proxy.WorkflowID(namespace, name), r.ID, proxy.UpdateHold,
		proxy.HoldInput{Precondition: r.precondition(), Reason: h.Reason, For: h.For})
	return c.validateAndSend(ctx, h, opts)
}

// Resume ends a hold. Errors are as for Replace.
func (c *Client) Resume(
	ctx context.Context, namespace, name, reason string, r Request,
) (v1.Proxy, error) {
	opts := updateOptions(proxy.WorkflowID(namespace, name), r.ID, proxy.UpdateResume,
		proxy.ReasonInput{Precondition: r.precondition(), Reason: reason})
	return c.validateAndSend(ctx, v1.Why{Reason: reason}, opts)
}

// Delete starts deleting a proxy and returns its current state. If no worker responds, it queues
// the request as a signal. Errors: ErrNotFound, *v1.FieldError, ErrUnavailable.
func (c *Client) Delete(ctx context.Context, namespace, name, reason string, r Request) (v1.Proxy, error) {
	return c.remove(ctx, namespace, name, v1.Deletion{Reason: reason}, r)
}

// LeaveBehind is like Delete, but leaves the instance to orphan collection. It requires a reason
// and may follow a stuck Delete. WaitGone reports the resources left behind.
func (c *Client) LeaveBehind(ctx context.Context, namespace, name, reason string, r Request) (v1.Proxy, error) {
	return c.remove(ctx, namespace, name, v1.Deletion{Reason: reason, SkipCleanup: true}, r)
}

func (c *Client) remove(
	ctx context.Context, namespace, name string, d v1.Deletion, req Request,
) (v1.Proxy, error) {
	if err := d.Validate(); err != nil {
		return v1.Proxy{}, err
	}
	in := proxy.DeleteInput{
		Precondition: req.precondition(), Reason: d.Reason, SkipCleanup: d.SkipCleanup, Force: req.Force,
	}
	opts := updateOptions(proxy.WorkflowID(namespace, name), rand.Text(), proxy.UpdateDelete, in)
	updateCtx, cancel := context.WithTimeout(ctx, updateTimeout/2)
	defer cancel()
	r, err := c.send(updateCtx, opts)
	// A signal cannot be rejected, so a conditional delete never falls back to one.
	conditional := in.Precondition != proxy.Precondition{}
	if err == nil || conditional || errors.Is(err, ErrNotFound) || isRejection(err) || ctx.Err() != nil {
		return r.Proxy, err
	}
	p, err := c.signalDelete(ctx, namespace, name, in)
	if errors.Is(err, ErrNotFound) {
		return c.pollUpdate(ctx, opts)
	}
	return p, err
}

// pollUpdate fetches the result of an update that timed out. Temporal retains the result even if
// the update closed the workflow.
func (c *Client) pollUpdate(ctx context.Context, opts client.UpdateWorkflowOptions) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout/2)
	defer cancel()
	r, err := awaitResult(ctx, c.temporal.GetWorkflowUpdateHandle(client.GetWorkflowUpdateHandleOptions{
		WorkflowID: opts.WorkflowID, UpdateID: opts.UpdateID,
	}), nil)
	return r.Proxy, err
}

// signalDelete queues a delete and returns the proxy's current state. A workflow that closes
// between the read and the signal counts as success.
func (c *Client) signalDelete(ctx context.Context, namespace, name string, in proxy.DeleteInput) (v1.Proxy, error) {
	p, err := c.Get(ctx, namespace, name)
	if err != nil && !errors.Is(err, visibility.ErrNotStarted) {
		return v1.Proxy{}, err
	}
	// The memo may be missing.
	p.Metadata.Namespace = namespace
	p.Metadata.Name = name
	id := proxy.WorkflowID(namespace, name)
	err = temporalerr.Translate(c.temporal.SignalWorkflow(ctx, id, "", proxy.SignalDelete, in))
	if errors.Is(err, ErrNotFound) {
		err = nil
	}
	return p, err
}

func (c *Client) validateAndSend(
	ctx context.Context, input interface{ Validate() error }, opts client.UpdateWorkflowOptions,
) (v1.Proxy, error) {
	if err := input.Validate(); err != nil {
		return v1.Proxy{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	r, err := c.send(ctx, opts)
	return r.Proxy, err
}

func (c *Client) send(ctx context.Context, opts client.UpdateWorkflowOptions) (proxy.UpdateResult, error) {
	release, err := c.updates.Acquire(ctx, opts.WorkflowID)
	if err != nil {
		return proxy.UpdateResult{}, temporalerr.Translate(err)
	}
	defer release()
	h, err := c.temporal.UpdateWorkflow(ctx, opts)
	return awaitResult(ctx, h, err)
}

// isRejection reports whether the workflow received the update and rejected it.
func isRejection(err error) bool {
	return errors.Is(err, ErrConflict) || temporalerr.HasType[*v1.FieldError](err)
}

func updateOptions(workflowID, updateID, name string, arg any) client.UpdateWorkflowOptions {
	return client.UpdateWorkflowOptions{
		WorkflowID: workflowID, UpdateID: updateID, UpdateName: name, Args: []any{arg},
		WaitForStage: client.WorkflowUpdateStageCompleted,
	}
}

func awaitResult(ctx context.Context, h client.WorkflowUpdateHandle, err error) (r proxy.UpdateResult, _ error) {
	r, err = awaitUpdate[proxy.UpdateResult](ctx, h, err)
	r.Proxy = visibility.WithOpenProxy(r.Proxy)
	return r, err
}

// awaitUpdate takes the results of starting an update, and returns the update's result.
func awaitUpdate[R any](ctx context.Context, h client.WorkflowUpdateHandle, err error) (r R, _ error) {
	if err == nil {
		err = h.Get(ctx, &r)
	}
	return r, temporalerr.Translate(err)
}
