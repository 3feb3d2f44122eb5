package proxy

import (
	"cmp"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// A drain keeps an instance running, but out of discovery, for spec.drainTimeout before a planned
// Delete. decide plans that Delete as usual, and deferForDrain turns the plan into a wait until the
// time has passed. Each round decides afresh, so a drain ends early if the instance dies, and is
// called off if the change that caused it is reverted. Gateways can extend some drains (extension.go).

// eventDrainEnded is the timeline entry that follows each v1.ReasonDraining.
const eventDrainEnded = "DrainEnded"

// noteServed records that clients may have been given the instance. A later hold or failed probe
// does not close their connections, so it does not clear Served.
func (s *State) noteServed() {
	running := s.Status.Serving() && s.Status.ProviderID != ""
	keptFromClients := s.Status.AwaitingProbe || s.neverHealthy()
	if running && !keptFromClients {
		s.Served = true
	}
}

// drainEnd returns the end of the drain under way, or of one that would start now.
func (s State) drainEnd(now time.Time) time.Time {
	if s.isDrainExtended() {
		return s.ExtendedUntil
	}
	return s.drainTimeoutEnd(now)
}

// drainTimeoutEnd is drainEnd without an extension.
func (s State) drainTimeoutEnd(now time.Time) time.Time {
	return cmp.Or(s.DrainFrom, now).Add(s.Spec.DrainTimeout.Or(0))
}

// needsDrain reports whether deleting the instance now would cut its drain short.
func (s State) needsDrain(now time.Time) bool {
	mayHaveConnections := s.Served && s.LastObserved.State == providers.StateRunning && !s.DeletingInstance
	waived := s.Force || s.SkipCleanup != ""
	return mayHaveConnections && !waived && now.Before(s.drainEnd(now))
}

// deferForDrain returns a plan that waits if p would delete an instance that has yet to drain. A
// failed read or an unconfirmed NotFound does not end a drain.
func (s State) deferForDrain(p plan, o observation) plan {
	if !s.needsDrain(o.At) {
		return p
	}
	drain := plan{actionNone, s.drainPhase(), v1.ReasonDraining, watch(intervalBusy)}
	underWay := s.Status.Draining() && (s.Deleting || s.pendingReplacement() != "")
	wouldDelete := o.Instance != nil && p.Action == actionDelete
	switch {
	case wouldDelete, underWay && o.Failure != nil:
		return drain
	case underWay && o.Gone && !s.lossConfirmed(o):
		drain.Next = p.Next
		return drain
	default:
		return p
	}
}

func (s State) drainPhase() v1.Phase {
	if s.Deleting {
		return v1.PhaseDeleting
	}
	return v1.PhaseReplacing
}

// requestDrain starts or ends the drain for a delete or replace request, so that its result
// shows the result.
func (e *entity) requestDrain(ctx workflow.Context, force bool) {
	s := &e.state
	s.Force = s.Force || force
	switch {
	case s.needsDrain(workflow.Now(ctx)):
		e.startDrain(ctx)
	case s.Status.Draining():
		e.finishDrain(ctx)
		e.woken = true
		s.Wait = nil
	}
}

// syncDrain brings the drain in line with a plan that is about to be executed.
func (e *entity) syncDrain(ctx workflow.Context, p plan) {
	s := &e.state
	keepsInstance := p.Action == actionNone && (p.Phase == v1.PhaseRunning || p.Phase == v1.PhaseBlocked)
	switch {
	case p.Reason == v1.ReasonDraining:
		e.startDrain(ctx)
	case !s.Status.Draining():
	case keepsInstance:
		s.NotRunningSince = time.Time{}
		e.endDrain(ctx, "the replacement is no longer needed or cannot proceed, so the instance stays")
	default:
		e.finishDrain(ctx)
	}
	if p.Action == actionDelete {
		s.Served = false // a repeated Delete does not drain again
	}
}

// startDrain takes the proxy out of service. During a drain it only updates the status, since
// drainTimeout may have been edited or a delete may have overtaken a replace.
func (e *entity) startDrain(ctx workflow.Context) {
	s, now := &e.state, workflow.Now(ctx)
	starting := !s.Status.Draining()
	if starting {
		s.DrainFrom = now
		s.Status.Phase = s.drainPhase()
		s.Status.Since = now
	}
	s.Status.DrainUntil = s.drainEnd(now)
	s.setReason(now, v1.ReasonDraining, s.drainMessage(nil))
	if starting {
		e.addEvent(ctx, v1.ReasonDraining, "", s.drainMessage(nil))
	}
}

// finishDrain ends the drain of an instance that will not serve again. The delete deadline, the
// duration metrics and status.since count from here.
func (e *entity) finishDrain(ctx workflow.Context) {
	s, now := &e.state, workflow.Now(ctx)
	detail := s.drainOutcome(now)
	s.Served = false
	s.Status.IP = ""
	s.Status.Since = now
	if s.Deleting {
		s.AttemptStartedAt = now
		s.setReason(now, v1.ReasonInProgress, detail)
	} else {
		s.NotRunningSince = now
		s.setReason(now, v1.ReasonReplacing, detail)
	}
	e.endDrain(ctx, detail)
}

func (e *entity) endDrain(ctx workflow.Context, detail string) {
	e.state.DrainFrom = time.Time{}
	e.state.ExtendedUntil = time.Time{}
	e.state.Status.DrainUntil = time.Time{}
	e.dirty = true
	e.state.setReplacementConditions(workflow.Now(ctx))
	e.addEvent(ctx, eventDrainEnded, "", detail)
}

// drainOutcome explains why a drain is over.
func (s State) drainOutcome(now time.Time) string {
	isOver := !now.Before(s.drainEnd(now))
	wasExtended := !s.ExtendedUntil.IsZero()
	switch {
	case isOver && !wasExtended:
		return "spec.drainTimeout has passed"
	case s.SkipCleanup != "":
		return "skipCleanup ended the drain early"
	case s.Force:
		return "force ended the drain early"
	case isOver:
		return s.extensionOutcome()
	default:
		return "the instance is no longer running"
	}
}

// drainMessage is the condition message during a drain. f may be nil.
func (s State) drainMessage(f *failure) string {
	text := "open connections may finish until " + s.Status.DrainUntil.UTC().Format(time.RFC3339) +
		"; then the instance is deleted"
	if s.isDrainExtended() {
		text = s.extensionMessage()
	}
	if f != nil {
		text += "; reading it failed: " + f.Text
	}
	return text
}
