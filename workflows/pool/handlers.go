package pool

import (
	"errors"
	"fmt"
	"maps"
	"reflect"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
	"github.com/egressfleet/egressfleet/workflows/proxy"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// The reasons of the timeline events that record a request.
const (
	eventCreated         = "Created"
	eventScaled          = "Scaled"
	eventRotateRequested = "RotateRequested"
	eventDeleteRequested = "DeleteRequested"
	eventWoken           = "Woken"
)

// register installs the update and query handlers. It must run before the workflow first blocks.
func (e *entity) register(ctx workflow.Context) error {
	e.deletes = workflow.GetSignalChannel(ctx, SignalDelete) // a validator may not call this
	return errors.Join(
		update(e, UpdateApply, "set the spec and labels", e.validateApply, e.apply),
		update(e, UpdateScale, "set the replicas", e.validateScale, e.scale),
		update(e, UpdateRotate, "replace every member", e.validateRotate, e.rotate),
		update(e, UpdateDelete, "delete the pool and its members", validateDelete, e.requestDelete),
		workflow.SetQueryHandler(ctx, QueryStatus, func() (v1.PoolStatus, error) { return e.state.Status, nil }),
		workflow.SetQueryHandler(ctx, QueryTimeline, func() ([]v1.PoolEvent, error) { return e.state.Timeline, nil }),
	)
}

// update registers one update.
func update[In resource.Request](
	e *entity, name, description string, validate func(In) error, apply func(workflow.Context, In),
) error {
	owner := resource.Owner[UpdateResult]{
		UID: e.uid, Generation: &e.state.Generation, Applied: &e.state.Handled, AfterApply: e.publish, Reject: asRejection,
		Result: func() UpdateResult { return UpdateResult{Pool: e.pool(), CreatedBy: e.state.CreatedBy} },
	}
	return resource.Register(e.root, owner, resource.Update[In]{
		Name: name, Description: description, Apply: apply,
		Validate: func(in In) error { return asRejection(validate(in)) },
	})
}

func asRejection(err error) error {
	if field, ok := errors.AsType[*v1.FieldError](err); ok {
		return proxy.Rejection{Field: field.Field, Value: field.Value, Problem: field.Problem}.As(proxy.ErrInvalid)
	}
	return err
}

// rejectIfDeleting also checks for a pending delete signal, because updates in the same workflow
// task are handled before signals.
func (e *entity) rejectIfDeleting() error {
	if e.state.Deletion == nil && e.root.Err() == nil && e.deletes.Len() == 0 {
		return nil
	}
	return proxy.Rejection{
		Field: "status.phase", Value: string(v1.PoolDeleting), Problem: "is final: the pool is being deleted",
	}.As(proxy.ErrConflict)
}

func (e *entity) validateApply(in ApplyInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	spec, err := in.Spec.Restored(e.state.Spec)
	if err != nil {
		return err
	}
	meta := v1.Metadata{Namespace: e.namespace, Name: e.name, Labels: in.Labels}
	return speccheck.Pool(v1.Pool{Metadata: meta, Spec: spec})
}

func (e *entity) apply(ctx workflow.Context, in ApplyInput) {
	s := &e.state
	spec, err := e.visibleSpec(ctx, in.Spec).Restored(s.Spec)
	unchanged := reflect.DeepEqual(spec, s.Spec) && maps.Equal(in.Labels, s.Labels)
	if err != nil || unchanged {
		return // the validator rejects an error
	}
	if spec.Rotation.MaxAge != s.Spec.Rotation.MaxAge {
		s.Planner.CancelExpiry()
	}
	s.Spec = spec
	s.Labels = in.Labels
	s.Generation++
	e.retarget(ctx, v1.ReasonSpecChanged, fmt.Sprintf("generation %d", s.Generation))
}

func (e *entity) validateScale(in ScaleInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	if err := in.Validate(); err != nil {
		return err
	}
	spec := e.state.Spec
	spec.Replicas = in.Replicas
	return spec.ValidateIn(e.namespace)
}

func (e *entity) scale(ctx workflow.Context, in ScaleInput) {
	s := &e.state
	from := s.Spec.Size()
	s.Spec.Replicas = in.Replicas
	if s.Spec.Size() == from {
		e.use(ctx)
		return
	}
	s.Generation++
	e.retarget(ctx, eventScaled, fmt.Sprintf("from %d to %d", from, s.Spec.Size()))
}

func (e *entity) validateRotate(in RotateInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	return v1.Why{Reason: in.Reason}.Validate()
}

func (e *entity) rotate(ctx workflow.Context, in RotateInput) {
	e.state.Planner.Rotate()
	e.state.Status.UpdatedReplicas = 0
	e.retarget(ctx, eventRotateRequested, in.Reason)
}

// validateDelete accepts repeated deletes.
func validateDelete(in DeleteInput) error {
	return v1.Deletion{Reason: in.Reason, SkipCleanup: in.SkipCleanup}.Validate()
}

// requestDelete starts the deletion, which is final. A later request can add force or skipCleanup.
func (e *entity) requestDelete(ctx workflow.Context, in DeleteInput) {
	s := &e.state
	if d := s.Deletion; d != nil {
		if (d.Force || !in.Force) && (d.SkipCleanup || !in.SkipCleanup) {
			return
		}
		in.Force = in.Force || d.Force
		in.SkipCleanup = in.SkipCleanup || d.SkipCleanup
	}
	s.Deletion = &in
	for i := range s.Planner.Members { // draining members must learn of it, and of force and skipCleanup
		s.Planner.Members[i].DeleteSent = false
	}
	e.retarget(ctx, eventDeleteRequested, in.Reason)
}

// use restarts the idle time.
func (e *entity) use(ctx workflow.Context) {
	if e.state.markUsed(workflow.Now(ctx)) {
		e.retarget(ctx, eventWoken, "")
	}
}

// retarget records a request that changes which members are wanted, and ends the current watch.
// The status shows the change at once, so that the sender can wait for its end.
func (e *entity) retarget(ctx workflow.Context, reason, detail string) {
	s := &e.state
	s.markUsed(workflow.Now(ctx))
	s.Planner.Retarget()
	e.woken = true
	e.request = reason
	e.addEvent(ctx, reason, detail)
	s.showRequest(workflow.Now(ctx), e.version)
}

// handleSignals handles pending signals without blocking. Await conditions call it: a receiver in
// another coroutine could take a signal and lose it to continue-as-new.
func (e *entity) handleSignals() {
	ctx := e.root
	for workflow.GetSignalChannel(ctx, SignalUse).ReceiveAsync(nil) {
		e.use(ctx)
	}
	for workflow.GetSignalChannel(ctx, SignalRenew).ReceiveAsync(nil) {
		e.renew = true
	}
	resource.ReceiveAll(e.deletes, e.onDelete, e.onInvalidSignal)
	resource.DiscardUnknownSignals(ctx, e.onInvalidSignal)
	if ctx.Err() != nil {
		e.requestDelete(ctx, DeleteInput{Reason: "cancelled"})
	}
}

// onDelete handles the delete signal. A signal cannot be rejected, so an invalid skipCleanup is ignored.
func (e *entity) onDelete(in DeleteInput) {
	if validateDelete(in) != nil {
		in.Reason = ""
		in.SkipCleanup = false
	}
	if in.Check(e.uid, e.state.Generation) == nil {
		e.requestDelete(e.root, in)
	}
}

func (e *entity) onInvalidSignal(detail string) {
	e.addEvent(e.root, resource.EventInvalidSignal, detail)
}
