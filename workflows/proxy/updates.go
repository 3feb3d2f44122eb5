package proxy

import (
	"errors"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

// register installs the update and query handlers. It must run before the workflow first blocks,
// or the apply that started the workflow would find no handler.
func (e *entity) register(ctx workflow.Context) error {
	return errors.Join(
		update(e, UpdateApply, "set the spec and labels", e.validateApply, e.handleApply),
		update(e, UpdateDelete, "delete the proxy and its instance", e.validateDelete, e.requestDelete),
		update(e, UpdateReplace, "replace the instance", e.validateReplace, e.handleReplace),
		update(e, UpdateRetry, "retry a failed operation now", func(ReasonInput) error { return nil }, e.handleRetry),
		update(e, UpdateHold, "take the proxy out of discovery", e.validateHold, e.handleHold),
		update(e, UpdateResume, "end a hold", e.validateResume, e.handleResume),
		workflow.SetQueryHandler(ctx, QueryStatus, func() (v1.ProxyStatus, error) { return e.state.Status, nil }),
		workflow.SetQueryHandler(ctx, QueryTimeline, func() ([]v1.Event, error) { return e.state.Timeline, nil }),
		workflow.SetQueryHandler(ctx, QueryMessages, func() (int64, error) { return e.state.Messages, nil }),
	)
}

// update registers one update. Its result shows the request's effect on the state, before any round.
func update[In resource.Request](
	e *entity, name, description string, validate func(In) error, apply func(workflow.Context, In),
) error {
	owner := resource.Owner[UpdateResult]{
		UID: e.uid, Generation: &e.state.Generation, Applied: &e.state.Handled, Reject: rejectInvalid,
		AfterApply: func(ctx workflow.Context) { e.state.setReplacementConditions(workflow.Now(ctx)) },
		Result:     func() UpdateResult { return UpdateResult{Proxy: e.proxy(), CreatedBy: e.state.CreatedBy} },
	}
	return resource.Register(e.signals.ctx, owner, resource.Update[In]{
		Name: name, Description: description, Validate: validate, Apply: apply,
	})
}

func (e *entity) handleRetry(ctx workflow.Context, in ReasonInput) {
	e.state.SecretStale = true
	e.state.resetBackoff()
	e.wake(ctx, "RetryRequested", in.Reason)
}

// wake ends the current wait, whatever its kind, and adds a timeline event.
func (e *entity) wake(ctx workflow.Context, reason, detail string) {
	e.woken = true
	e.dirty = true
	e.state.Wait = nil // do not carry the timer across continue-as-new
	e.state.Status.NextAttemptAt = time.Time{}
	e.addEvent(ctx, reason, "", detail)
}

func reject(kind string, r Rejection) error { return r.As(kind) }

// rejectInvalid returns the rejection for a *v1.FieldError, and any other error as it is.
func rejectInvalid(err error) error {
	if field, ok := errors.AsType[*v1.FieldError](err); ok {
		return reject(ErrInvalid, Rejection{field.Field, field.Value, field.Problem})
	}
	return err
}
