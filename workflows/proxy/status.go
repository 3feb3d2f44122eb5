package proxy

import (
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// updateStatus records the outcome of a round and publishes it.
func (e *entity) updateStatus(ctx workflow.Context, p plan, o observation) {
	s, now := &e.state, workflow.Now(ctx)
	f := o.failure()
	if s.Deleting && p.Phase != v1.PhaseDeleting { // the delete arrived during the action
		p.Phase = v1.PhaseDeleting
		p.Reason = v1.ReasonInProgress
	}

	previous, previousReason := s.Status, s.reason()
	s.countFailure(f, p)
	s.Status.NextAttemptAt = time.Time{}
	if p.Next.hasTimer() {
		s.Status.NextAttemptAt = now.Add(e.backoff(p.Next.interval))
	}

	s.Status.Phase = p.Phase
	s.Status.SpecHash = s.CreatedFromHash
	if previous.Phase != p.Phase {
		s.Status.Since = now
	}
	if elapsed, ok := s.trackProvisioning(now, previous.Phase, p.Phase); ok {
		e.recordDuration(ctx, TimeToRunning, elapsed)
	}
	s.setAddress(p)
	overdue := e.updateOverdue(now)
	s.setConditions(now, p, f)
	s.setReplacementConditions(now)
	s.noteFailure(now, p, f, previous)

	changed := previous.Phase != p.Phase || previousReason != s.reason()
	acted := f == nil && p.needsEvent(previous.Phase)
	if changed || acted {
		e.addEvent(ctx, p.Reason, classOf(f), s.message(p, f))
	}
	if overdue {
		e.addDeadlineEvent(ctx)
	}

	e.publish(ctx)
}

// needsEvent reports whether a successful action belongs in the timeline. A repeated Delete does
// not.
func (p plan) needsEvent(previous v1.Phase) bool {
	repeatedDelete := p.Action == actionDelete && previous == p.Phase
	return p.Action != actionNone && !repeatedDelete
}

// failure returns the most significant failure in o, or nil.
func (o observation) failure() *failure {
	switch {
	case o.Failure != nil:
		return o.Failure
	case o.CreateFailed != nil:
		return o.CreateFailed
	default:
		return o.Secret
	}
}

// countFailure updates the backoff state after a round.
func (s *State) countFailure(f *failure, p plan) {
	s.InBackoff = p.Next.hasTimer() || p.Next.kind == kindPrepare
	if f == nil {
		s.Failures = 0
		return
	}
	s.Failures++
	if p.Reason == v1.ReasonCreateFailed && p.Action == actionNone {
		s.BackedOffAttempt = s.Attempt
	}
}

// setAddress publishes the address only while the instance is known to be running.
func (s *State) setAddress(p plan) {
	s.Status.IP = ""
	deleted := !s.version8 && (s.DeletingInstance || s.MaybeDeleted)
	inUse := p.Phase == v1.PhaseRunning || p.Phase == v1.PhaseBlocked || s.Status.Draining()
	if s.LastObserved.State == providers.StateRunning && !deleted && inUse {
		s.Status.IP = s.LastObserved.IP
	}
	// If the provider does not know the egress address of a running instance, keep what a probe saw.
	if s.LastObserved.EgressIP != "" || s.Status.IP == "" {
		s.Status.EgressIP = s.LastObserved.EgressIP
	}
}

func (s *State) setConditions(now time.Time, p plan, f *failure) {
	if s.Deleting {
		s.Status.SetCondition(now, s.deletingCondition(now, p, f))
		return
	}
	s.Status.SetCondition(now, s.provisionedCondition(now, p, f))
	s.setHealthyCondition(now)
}

// setHealthyCondition keeps the last verdict and appends a missed deadline to it.
func (s *State) setHealthyCondition(now time.Time) {
	if !s.version8 && s.Spec.HealthCheck.Disabled {
		s.clearVerdict()
	}
	c, ok := s.Status.Condition(v1.ConditionHealthy)
	if probed := s.Status.Healthy != nil || s.Undecided; !ok || !probed {
		c = v1.Condition{
			Type: v1.ConditionHealthy, Status: v1.ConditionUnknown, Reason: v1.ReasonNotProbed,
			Message: s.format(msgNotProbed),
		}
	}
	if suffix := s.overdueSuffix(); s.Overdue == deadlineFirstHealthy && !strings.HasSuffix(c.Message, suffix) {
		c.Message += suffix
	}
	s.Status.SetCondition(now, c)
}

func (s *State) provisionedCondition(now time.Time, p plan, f *failure) v1.Condition {
	c := v1.Condition{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: p.Reason, Message: s.message(p, f)}
	if s.Overdue == deadlineProvisioning {
		c.Message += s.overdueSuffix()
	}
	switch {
	case s.Status.Draining():
	case f != nil && f.Read && s.LastObserved.State == providers.StateRunning:
		c.Status = v1.ConditionUnknown // it was running at the last successful read
	case p.Phase == v1.PhaseRunning && f == nil && p.Reason == v1.ReasonCreated:
		c.Status = v1.ConditionTrue
	case p.Phase == v1.PhaseProvisioning && f == nil && s.provisioningLate(now):
		c.Reason = v1.ReasonProvisioningTimeout
	}
	return c
}

func (s *State) provisioningLate(now time.Time) bool {
	return !s.HasRun && now.Sub(s.AttemptStartedAt) > s.Spec.Deadlines.Provisioning.Or(defaultProvisioning)
}

func (s *State) deletingCondition(now time.Time, p plan, f *failure) v1.Condition {
	c := v1.Condition{Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: p.Reason, Message: s.message(p, f)}
	c.Message += s.overdueSuffix()
	late := !s.Status.Draining() && now.Sub(s.AttemptStartedAt) > s.Spec.Deadlines.Delete.Or(defaultDelete)
	if f == nil && p.Reason != v1.ReasonLeftBehind && late {
		c.Reason = v1.ReasonStuckDeleting
	}
	return c
}

// reason returns the reason of the Deleting condition, or else of Provisioned.
func (s State) reason() string {
	kind := v1.ConditionProvisioned
	if s.Deleting {
		kind = v1.ConditionDeleting
	}
	c, _ := s.Status.Condition(kind)
	return c.Reason
}

// setReason sets the condition that reason reads, for a proxy that is out of service.
func (s *State) setReason(now time.Time, reason, message string) {
	c := v1.Condition{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason, Message: message}
	if s.Deleting {
		c.Type = v1.ConditionDeleting
		c.Status = v1.ConditionTrue
	}
	s.Status.SetCondition(now, c)
}

func classOf(f *failure) string {
	if f == nil {
		return ""
	}
	return string(f.Class)
}
