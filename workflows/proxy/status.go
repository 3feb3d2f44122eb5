package proxy

import (
	"fmt"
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
		p.Phase, p.Reason = v1.PhaseDeleting, v1.ReasonInProgress
	}
	previous, previousReason := s.Status, s.reason()
	s.countFailure(f, p)
	s.Status.NextAttemptAt = time.Time{}
	if p.Next.kind == kindPark || p.Next.kind == kindAfter {
		s.Status.NextAttemptAt = now.Add(e.backoff(p.Next.interval))
	}
	s.Status.Phase, s.Status.SpecHash = p.Phase, s.MadeFrom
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
	if previous.Phase != p.Phase || previousReason != s.reason() || f == nil && p.needsEvent(previous.Phase) {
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
	return p.Action != actionNone && (p.Action != actionDelete || previous != p.Phase)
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
	s.Patient = p.Next.kind == kindAfter || p.Next.kind == kindPark || p.Next.kind == kindPrepare
	if f == nil {
		s.Failures = 0
		return
	}
	s.Failures++
	if p.Reason == v1.ReasonCreateFailed && p.Action == actionNone {
		s.Lapsed = s.Attempt
	}
}

// setAddress publishes the address only while the instance is known to be running.
func (s *State) setAddress(p plan) {
	s.Status.IP = ""
	deleted := !s.beforeV9 && (s.Removing || s.MaybeDeleted)
	if s.Known.State == providers.StateRunning && !deleted && (p.Phase == v1.PhaseRunning || p.Phase == v1.PhaseBlocked) {
		s.Status.IP = s.Known.IP
	}
	if s.Known.EgressIP != "" || s.Status.IP == "" {
		s.Status.EgressIP = s.Known.EgressIP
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
	if !s.beforeV9 && s.Spec.HealthCheck.Disabled {
		s.clearVerdict()
	}
	c, ok := s.Status.Condition(v1.ConditionHealthy)
	if !ok || s.Status.Healthy == nil && !s.Undecided {
		c = v1.Condition{
			Type: v1.ConditionHealthy, Status: v1.ConditionUnknown, Reason: v1.ReasonNotProbed,
			Message: "no probe has looked at this instance yet",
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
	case f != nil && f.Read && s.Known.State == providers.StateRunning:
		c.Status = v1.ConditionUnknown // it was running at the last successful read
	case p.Phase == v1.PhaseRunning && f == nil && p.Reason == v1.ReasonCreated:
		c.Status = v1.ConditionTrue
	case p.Phase == v1.PhaseProvisioning && f == nil && !s.Ran &&
		now.Sub(s.Began) > s.Spec.Deadlines.Provisioning.Or(defaultProvisioning):
		c.Reason = v1.ReasonProvisioningTimeout
	}
	return c
}

func (s *State) deletingCondition(now time.Time, p plan, f *failure) v1.Condition {
	c := v1.Condition{Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: p.Reason, Message: s.message(p, f)}
	c.Message += s.overdueSuffix()
	if f == nil && p.Reason != v1.ReasonLeftBehind && now.Sub(s.Began) > s.Spec.Deadlines.Delete.Or(defaultDelete) {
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

// sentence says what was done or what stands against it, and what happens next.
func (s *State) message(p plan, f *failure) string {
	switch {
	case f != nil:
		return f.Text + "; " + s.next(p)
	case p.Next.kind == kindDone:
		return s.lastSentence(p)
	case p.Reason == v1.ReasonCloudInitUnknown:
		return s.unmakeable()
	case p.Next.kind == kindPrepare:
		return s.Lacking + " is being fetched; the instance is created once it is there"
	case p.Action == actionCreate:
		return "the backend was asked for an instance; watching until it runs with an address"
	case p.Action == actionDelete:
		return "the backend was asked to remove the instance" + s.because() + "; watching until it is gone"
	case p.Next.interval == intervalRecreate, p.Reason == v1.ReasonNeverHealthy:
		return fmt.Sprintf("%d instances in a row did not stay%s; another one is made at %s",
			s.Makes, s.because(), s.Status.NextAttemptAt.UTC().Format(time.RFC3339))
	case p.Next.kind == kindAfter:
		return "the backend does not show the instance; looking again before that is believed"
	case p.Phase == v1.PhaseRunning:
		return fmt.Sprintf("the instance runs at %s", s.Known.IP)
	case p.Phase == v1.PhaseProvisioning:
		return "the instance is there" + s.because() + "; watching until it runs with an address"
	default:
		return "the backend is removing the instance; watching until it is gone"
	}
}

// lastSentence says what is left when the workflow closes.
func (s *State) lastSentence(p plan) string {
	switch {
	case p.Reason == v1.ReasonLeftBehind:
		return s.leftover() + " is left behind, not verified (" + s.SkipCleanup + "); the workflow closes, and orphan " +
			"collection removes it once the provider can be reached"
	case p.Action == actionDelete:
		return "the backend took the removal and does not answer for the instance: nothing could be verified; " +
			"the workflow closes"
	default:
		return "nothing is left at the backend; the workflow closes"
	}
}

// because is the backend's own reason for a state, where it gave one.
func (s *State) because() string {
	if s.Known.Reason == "" {
		return ""
	}
	return " (" + truncate(s.Known.Reason, maxDetailLen) + ")"
}

// next says what ends the wait after a failure.
func (s *State) next(p plan) string {
	at := s.Status.NextAttemptAt.UTC().Format(time.RFC3339)
	switch p.Next.kind {
	case kindPark:
		return "no more calls until the spec or the provider's configuration changes, or a retry is asked for; " +
			"one look at " + at
	case kindWatch:
		return "looking again until it answers"
	case kindAfter:
		return "next attempt at " + at
	case kindDone, kindPrepare, kindFirstProbe:
	}
	return "the workflow closes"
}

func classOf(f *failure) string {
	if f == nil {
		return ""
	}
	return string(f.Class)
}
