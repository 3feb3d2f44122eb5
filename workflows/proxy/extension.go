package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// This file extends the drain of a member that its Pool has retired. The Pool has chosen that moment, not the user, so
// it must not cut a download. While a response flows through the member, the gateway sends signals that extend the
// drain.
//
// Each signal buys only a short time, and no message says that a response has ended. The workflow thus needs to know
// neither how many gateways there are, nor whether they are alive: once the signals stop, for whatever reason, the
// drain ends by itself.

// An extension is as long as the drain has been so far, within these bounds. A response that just misses a short
// drain then delays the Pool only a little, while a download of an hour takes about 120 signals.
const (
	minExtension = 15 * time.Second
	maxExtension = time.Minute
)

// eventDrainExtended is the timeline entry for the first extension of a drain.
const eventDrainExtended = "DrainExtended"

// onExtendDrain moves the end of the drain, if that may be extended.
func (e *entity) onExtendDrain(of InstanceIdentity) {
	ctx := e.signals.ctx
	s := &e.state
	if !of.matches(e.uid, s.Status) || !s.mayExtendDrain() {
		return
	}

	now := workflow.Now(ctx)
	until := now.Add(min(max(now.Sub(s.DrainFrom), minExtension), maxExtension))
	if until.After(s.extensionLimit()) {
		until = s.extensionLimit()
	}
	if !until.After(s.drainEnd(now)) {
		return
	}
	if !e.extendsDrains(ctx) {
		return
	}

	isFirst := s.ExtendedUntil.IsZero()
	s.ExtendedUntil = until
	e.startDrain(ctx)
	e.dirty = true
	if isFirst {
		e.addEvent(ctx, eventDrainExtended, "", s.extensionMessage())
	}
}

// extendsDrains is false while replaying a worker that knew no extensions. A version of the run would instead leave
// the members that exist at an upgrade without them, for up to MaxRunAge.
func (e *entity) extendsDrains(ctx workflow.Context) bool {
	return e.extendedDrain.Applies(ctx, "extended-drain")
}

// replayInputWithoutExtension drops an inherited extension if an older worker has started this run, and dropped it.
func (e *entity) replayInputWithoutExtension(ctx workflow.Context) {
	if e.state.isDrainExtended() && !e.extendsDrains(ctx) {
		e.state.ExtendedUntil = time.Time{}
	}
}

// mayExtendDrain excludes an instance that fails its probes or serves strangers, which should go soon.
func (s State) mayExtendDrain() bool {
	isUnhealthy := s.Status.Healthy != nil && !*s.Status.Healthy
	open, _ := s.Status.Condition(v1.ConditionOpenProxy)
	isOpen := open.Status == v1.ConditionTrue
	return s.Extendable && s.Status.Draining() && !isUnhealthy && !isOpen
}

// isDrainExtended reports whether an extension sets the end of the drain.
func (s State) isDrainExtended() bool { return s.Extendable && !s.ExtendedUntil.IsZero() }

func (s State) extensionLimit() time.Time { return s.DrainFrom.Add(v1.MaxExtendedDrain) }

func (s State) extensionMessage() string {
	return "a response still flows through the instance, which is deleted after that, and at " +
		s.extensionLimit().UTC().Format(time.RFC3339) + " at the latest"
}

// extensionOutcome explains why an extended drain has reached its end.
func (s State) extensionOutcome() string {
	switch {
	case !s.Extendable:
		return "another delete ended the wait for responses"
	case s.ExtendedUntil.Equal(s.extensionLimit()):
		return "the wait for responses has reached its limit"
	default:
		return "no gateway reports a response any more"
	}
}
