package proxy

import (
	"fmt"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Field names of spec.deadlines. A missed deadline is reported but stops no work.
const (
	deadlineProvisioning = "provisioning"
	deadlineFirstHealthy = "firstHealthy"
	deadlineDelete       = "delete"
)

type deadline struct {
	name  string
	limit time.Duration
	at    time.Time
}

// deadline returns the deadline that currently applies, or the zero value.
func (s State) deadline() deadline {
	limits := s.Spec.Deadlines
	switch {
	case s.Deleting && s.Status.Draining():
		return deadline{}
	case s.Deleting:
		return s.newDeadline(deadlineDelete, s.AttemptStartedAt, limits.Delete.Or(defaultDelete))
	case s.RunningSince.IsZero() && s.HasRun: // the instance ran before, so provisioning is over
		return deadline{}
	case s.RunningSince.IsZero():
		return s.newDeadline(deadlineProvisioning, s.AttemptStartedAt, limits.Provisioning.Or(defaultProvisioning))
	case !s.EverHealthy && !s.Undecided && !s.Spec.HealthCheck.Disabled:
		return s.newDeadline(deadlineFirstHealthy, s.RunningSince, limits.FirstHealthy.Or(defaultFirstHealthy))
	default:
		return deadline{}
	}
}

func (s State) newDeadline(name string, since time.Time, limit time.Duration) deadline {
	if since.IsZero() {
		return deadline{}
	}
	return deadline{name, limit, since.Add(limit)}
}

func (d deadline) overdue(now time.Time) bool { return d.name != "" && !now.Before(d.at) }

// updateOverdue records a missed deadline and reports whether it is newly missed.
func (e *entity) updateOverdue(now time.Time) (missed bool) {
	d := e.state.deadline()
	previous := e.state.Overdue
	e.state.Overdue = ""
	if d.overdue(now) {
		e.state.Overdue = d.name
	}
	return e.state.Overdue != "" && previous != e.state.Overdue
}

func (e *entity) addDeadlineEvent(ctx workflow.Context) {
	reason := map[string]string{
		deadlineProvisioning: v1.ReasonProvisioningTimeout,
		deadlineFirstHealthy: "FirstHealthyTimeout",
		deadlineDelete:       v1.ReasonStuckDeleting,
	}[e.state.Overdue]
	e.addEvent(ctx, reason, "", "deadline exceeded"+e.state.overdueSuffix()+"; still trying")
}

// overdueSuffix returns the text appended to a condition's message after a missed deadline.
func (s State) overdueSuffix() string {
	if s.Overdue == "" {
		return ""
	}
	return fmt.Sprintf("; past deadlines.%s of %s", s.Overdue, s.deadline().limit)
}

// pendingDeadline returns the next deadline, or the zero time.
func (e *entity) pendingDeadline(now time.Time) time.Time {
	d := e.state.deadline()
	if d.name == "" || d.overdue(now) {
		return time.Time{}
	}
	return d.at
}

// watchedDeadline returns the deadline by which w's activity returns on its own, if any.
func (e *entity) watchedDeadline(ctx workflow.Context, w wait) time.Time {
	if w.kind != kindWatch && w.kind != kindFirstProbe {
		return time.Time{}
	}
	return e.pendingDeadline(workflow.Now(ctx))
}

// unwatchedDeadline returns the deadline that needs an alarm, if any.
func (e *entity) unwatchedDeadline(ctx workflow.Context, watched time.Time) time.Time {
	at := e.pendingDeadline(workflow.Now(ctx))
	if at.Equal(watched) {
		return time.Time{}
	}
	return at
}

// onDeadline reports a deadline missed during a wait, without calling the provider.
func (e *entity) onDeadline(ctx workflow.Context) {
	now, s := workflow.Now(ctx), &e.state
	if !e.updateOverdue(now) {
		return
	}
	kind := v1.ConditionProvisioned
	switch s.Overdue {
	case deadlineDelete:
		kind = v1.ConditionDeleting
	case deadlineFirstHealthy:
		kind = v1.ConditionHealthy
	}
	if c, ok := s.Status.Condition(kind); ok {
		c.Message += s.overdueSuffix()
		s.Status.SetCondition(now, c)
	}
	e.dirty = true
	e.addDeadlineEvent(ctx)
}

// untilDeadline returns the time to the next deadline, or 0 if there is none.
func (e *entity) untilDeadline(now time.Time) time.Duration {
	at := e.pendingDeadline(now)
	if at.IsZero() {
		return 0
	}
	return max(at.Sub(now), time.Second)
}
