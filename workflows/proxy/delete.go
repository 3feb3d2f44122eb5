package proxy

import (
	"cmp"
	"fmt"
	"strings"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// validateDelete accepts repeated deletes.
func (e *entity) validateDelete(in DeleteInput) error {
	if in.SkipCleanup && strings.TrimSpace(in.Reason) == "" {
		return reject(ErrInvalid, Rejection{"reason", "", "is empty; skipCleanup needs a reason"})
	}
	return nil
}

// onDelete handles the delete signal. A signal cannot be rejected, so an invalid skipCleanup becomes
// an ordinary delete. One for another UID was meant for an earlier proxy of this name.
func (e *entity) onDelete(in DeleteInput) {
	if in.IfUID != "" && in.IfUID != e.uid {
		return
	}
	in.SkipCleanup = e.validateDelete(in) == nil && in.SkipCleanup
	e.requestDelete(e.signals.ctx, in)
}

// requestDelete starts the deletion for an update, a signal or a cancel request. It is final, and a
// later request can only hasten it. It sets the phase itself, so that the proxy leaves discovery at
// once, even if a provider call keeps the next round from starting.
func (e *entity) requestDelete(ctx workflow.Context, in DeleteInput) {
	now, reason := workflow.Now(ctx), plaintext.Truncate(in.Reason, maxMessageLen)
	if in.SkipCleanup && e.state.SkipCleanup == "" {
		e.state.SkipCleanup = reason
		e.wake(ctx, "SkipCleanupRequested", reason)
	}
	if e.state.Deleting {
		endsExtension := !in.Extendable && e.state.isDrainExtended()
		e.state.Extendable = e.state.Extendable && in.Extendable
		e.dirty = e.dirty || endsExtension
		if in.Force || in.SkipCleanup || endsExtension {
			e.requestDrain(ctx, in.Force)
		}
		return
	}
	if e.state.Status.Serving() {
		e.state.Force = false // it belonged to a replacement that could not proceed
	}
	e.state.Deleting = true
	e.state.Extendable = in.Extendable && e.state.isMember()
	e.state.AttemptStartedAt = now
	e.state.Overdue = ""
	e.state.Status.Phase = v1.PhaseDeleting
	e.state.Status.Since = now
	e.state.Status.SetCondition(now, v1.Condition{
		Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: v1.ReasonInProgress, Message: reason,
	})
	e.wake(ctx, "DeleteRequested", reason)
	e.requestDrain(ctx, in.Force)
}

// rejectIfDeleting rejects an update that a deletion would make void.
//
// Within one workflow task the SDK runs update validators before the main loop reads its signals. An
// apply that was sent after a delete signal would be accepted, and its caller would believe in a proxy
// that is about to vanish. So an unread delete counts too.
func (e *entity) rejectIfDeleting() error {
	if e.state.Deleting || e.signals.deletePending() {
		return reject(ErrConflict,
			Rejection{"status.phase", string(v1.PhaseDeleting), "is final: the proxy is being deleted"})
	}
	return nil
}

// Result is the result of the Proxy workflow. It is serialised.
type Result struct {
	// LeftBehind describes any resources that were not deleted.
	LeftBehind string `json:"left,omitempty"`
	// Reason explains why they were left behind.
	Reason string `json:"reason,omitempty"`
}

// decideSkipCleanup closes the workflow without calling the provider.
func decideSkipCleanup(s State) plan {
	p := plan{actionNone, v1.PhaseDeleting, v1.ReasonLeftBehind, done()}
	if s.leftover() == "" {
		p.Action = actionForget
		p.Reason = v1.ReasonInProgress
	}
	return p
}

// leftover describes the resources that may still exist, or returns "".
func (s State) leftover() string {
	switch {
	case s.Status.ProviderID != "":
		return fmt.Sprintf("instance %s on provider %s", s.Status.ProviderID, s.Spec.Provider)
	case s.Creating:
		return fmt.Sprintf("any instance from a create with unknown outcome on provider %s", s.Spec.Provider)
	default:
		return ""
	}
}

func (e *entity) result() Result {
	c, _ := e.state.Status.Condition(v1.ConditionDeleting)
	if c.Reason != v1.ReasonLeftBehind {
		return Result{}
	}
	return Result{LeftBehind: e.state.leftover(), Reason: cmp.Or(e.state.SkipCleanup, c.Message)}
}
