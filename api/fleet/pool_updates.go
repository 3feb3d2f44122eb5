package fleet

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

const templateCloudInit = "spec.template.spec.cloudInit"

// ApplyPool is Apply for a Pool. Errors: *v1.FieldError, *ConflictError, ErrUnavailable, or
// ErrNoPool if the request has a precondition.
func (c *Client) ApplyPool(ctx context.Context, p v1.Pool, req Request) (applied v1.Pool, created bool, err error) {
	if err := speccheck.Pool(p); err != nil {
		return v1.Pool{}, false, err
	}
	if req.ID == "" {
		req.ID = rand.Text()
	}
	opts := updateOptions(pool.WorkflowID(p.Metadata.Namespace, p.Metadata.Name), req.ID, pool.UpdateApply,
		pool.ApplyInput{Precondition: req.precondition(), Spec: p.Spec, Labels: p.Metadata.Labels})
	cloudInit := p.Spec.Template.Spec.CloudInit
	var start client.WithStartWorkflowOperation
	if !cloudInit.IsRedacted() && req.IfGeneration == 0 { // both refer to an existing Pool
		start = c.startPool(p, req.ID)
	}
	r, err := c.updatePool(ctx, opts, start)
	switch {
	case errors.Is(err, ErrNotFound) && cloudInit.IsRedacted():
		err = &v1.FieldError{
			Field: templateCloudInit + ".inline", Value: cloudInit.Inline,
			Problem: "is a redacted placeholder, but the pool does not exist; send the actual content",
		}
	case errors.Is(err, ErrUnavailable):
		err = fmt.Errorf("%w (the request may have been accepted; it is safe to retry)", err)
	}
	return r.Pool, r.CreatedBy == req.ID, poolError(err, p.Metadata.Namespace, p.Metadata.Name)
}

func (c *Client) startPool(p v1.Pool, requestID string) client.WithStartWorkflowOperation {
	m := p.Metadata
	initial := v1.Pool{
		Kind: v1.KindPool, Spec: p.Spec.Redacted(),
		Metadata: v1.Metadata{Namespace: m.Namespace, Name: m.Name, Labels: m.Labels, Generation: 1},
		Status:   v1.PoolStatus{Phase: v1.PoolProgressing, DesiredReplicas: p.Spec.Size()},
	}
	return c.temporal.NewWithStartWorkflowOperation(client.StartWorkflowOptions{
		ID: pool.WorkflowID(m.Namespace, m.Name), TaskQueue: c.taskQueue,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
		StaticSummary:            fmt.Sprintf("pool %s/%s", m.Namespace, m.Name),
		Memo:                     map[string]any{pool.MemoPool: initial},
	}, pool.WorkflowType, pool.Input{Spec: p.Spec, Labels: m.Labels, RequestID: requestID})
}

// ScalePool sets a Pool's replicas. Errors: ErrNoPool, *v1.FieldError, ErrUnavailable, or
// *ConflictError if the Pool is being deleted.
func (c *Client) ScalePool(ctx context.Context, namespace, name string, s v1.Scale, req Request) (v1.Pool, error) {
	if err := s.Validate(); err != nil {
		return v1.Pool{}, err
	}
	in := pool.ScaleInput{Precondition: req.precondition(), Scale: s}
	r, err := c.updatePool(ctx, updateOptions(pool.WorkflowID(namespace, name), req.ID, pool.UpdateScale, in), nil)
	return r.Pool, poolError(err, namespace, name)
}

// RotatePool replaces every current member of a Pool, within its rollout limits. Errors are as
// for ScalePool.
func (c *Client) RotatePool(ctx context.Context, namespace, name, reason string, req Request) (v1.Pool, error) {
	if err := (v1.Why{Reason: reason}).Validate(); err != nil {
		return v1.Pool{}, err
	}
	in := pool.RotateInput{Precondition: req.precondition(), Reason: reason}
	r, err := c.updatePool(ctx, updateOptions(pool.WorkflowID(namespace, name), req.ID, pool.UpdateRotate, in), nil)
	return r.Pool, poolError(err, namespace, name)
}

// DeletePool starts deleting a Pool and its members, and returns its current state. If no worker
// responds, it queues the request as a signal. Errors: ErrNoPool, *v1.FieldError, ErrUnavailable.
func (c *Client) DeletePool(ctx context.Context, namespace, name string, d v1.Deletion, req Request) (v1.Pool, error) {
	if err := d.Validate(); err != nil {
		return v1.Pool{}, err
	}
	id := pool.WorkflowID(namespace, name)
	in := pool.DeleteInput{
		Precondition: req.precondition(), Reason: d.Reason, SkipCleanup: d.SkipCleanup, Force: req.Force,
	}
	updateCtx, cancel := context.WithTimeout(ctx, updateTimeout/2)
	defer cancel()
	r, err := c.updatePool(updateCtx, updateOptions(id, rand.Text(), pool.UpdateDelete, in), nil)
	// A signal cannot be rejected, so a conditional delete never falls back to one.
	if !errors.Is(err, ErrUnavailable) || req.IfGeneration != 0 || ctx.Err() != nil {
		return r.Pool, poolError(err, namespace, name)
	}
	err = temporalerr.Translate(c.temporal.SignalWorkflow(ctx, id, "", pool.SignalDelete, in))
	if err != nil && !errors.Is(err, ErrNotFound) { // the update may have closed the workflow
		return v1.Pool{}, err
	}
	info, err := c.describe(ctx, id, "")
	if err != nil {
		return v1.Pool{}, poolError(err, namespace, name)
	}
	p, _ := c.decodePool(info) // the memo may be missing
	p.Kind = v1.KindPool
	p.Metadata.Namespace = namespace
	p.Metadata.Name = name
	return p, nil
}

// UsePool reports that a client has used a Pool, which wakes it or keeps it awake. It needs no
// worker, and a deleted Pool is not an error. Errors: ErrUnavailable.
func (c *Client) UsePool(ctx context.Context, namespace, name string) error {
	return c.signalPool(ctx, namespace, name, pool.SignalUse)
}

// signalPool sends a signal without a payload. A missing Pool is not an error.
func (c *Client) signalPool(ctx context.Context, namespace, name, signal string) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	err := temporalerr.Translate(c.temporal.SignalWorkflow(ctx, pool.WorkflowID(namespace, name), "", signal, nil))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// updatePool sends an update, with start unless that is nil.
func (c *Client) updatePool(
	ctx context.Context, opts client.UpdateWorkflowOptions, start client.WithStartWorkflowOperation,
) (pool.UpdateResult, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	release, err := c.updates.Acquire(ctx, opts.WorkflowID)
	if err != nil {
		return pool.UpdateResult{}, temporalerr.Translate(err)
	}
	defer release()
	var h client.WorkflowUpdateHandle
	if start == nil {
		h, err = c.temporal.UpdateWorkflow(ctx, opts)
	} else {
		h, err = c.temporal.UpdateWithStartWorkflow(ctx, client.UpdateWithStartWorkflowOptions{
			StartWorkflowOperation: start, UpdateOptions: opts,
		})
	}
	return awaitUpdate[pool.UpdateResult](ctx, h, err)
}
