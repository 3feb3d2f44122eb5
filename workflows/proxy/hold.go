package proxy

import (
	"regexp"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// camelCase matches a hold reason that can be used as a condition reason.
var camelCase = regexp.MustCompile(`^[A-Z][A-Za-z0-9]{0,63}$`)

func (e *entity) validateHold(in HoldInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	if in.For == "" {
		return nil
	}
	return rejectInvalid(v1.Hold{For: in.For}.Validate()) // a long reason is truncated later
}

// handleHold takes the proxy out of discovery without calling the provider. A new hold replaces
// the current one, including its expiry.
func (e *entity) handleHold(ctx workflow.Context, in HoldInput) {
	now, reason, message := workflow.Now(ctx), "HoldRequested", plaintext.Truncate(in.Reason, maxMessageLen)
	if camelCase.MatchString(in.Reason) {
		reason, message = in.Reason, ""
	}
	e.state.HoldUntil = time.Time{}
	if in.For != "" {
		e.state.HoldUntil = now.Add(in.For.Or(0))
		message = strings.TrimPrefix(message+"; until "+e.state.HoldUntil.UTC().Format(time.RFC3339), "; ")
	}
	e.state.Status.Held = true
	e.dirty = true
	e.state.Status.SetCondition(now, v1.Condition{
		Type: v1.ConditionHeld, Status: v1.ConditionTrue, Reason: reason, Message: message,
	})
	e.addEvent(ctx, reason, "", message)
}

func (e *entity) validateResume(ReasonInput) error { return e.rejectIfDeleting() }

func (e *entity) handleResume(ctx workflow.Context, in ReasonInput) {
	e.endHold(ctx, plaintext.Truncate(in.Reason, maxMessageLen))
}

func (e *entity) endHold(ctx workflow.Context, detail string) {
	e.state.Status.Held = false
	e.state.HoldUntil = time.Time{}
	e.dirty = true
	e.state.Status.DropCondition(v1.ConditionHeld)
	e.addEvent(ctx, "Resumed", "", detail)
}
