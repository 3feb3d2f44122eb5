package proxy

import (
	"cmp"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

type action string

const (
	actionNone   action = "none"
	actionCreate action = "create"
	actionDelete action = "delete"
	actionForget action = "forget" // drop the record of an instance that is gone
)

// plan is the outcome of decide: an action, the resulting status, and the wait before the next
// round.
type plan struct {
	Action action
	Phase  v1.Phase
	Reason string
	Next   wait
}

// wait describes how the workflow blocks between rounds. A message can end any wait. The zero
// value is invalid.
type wait struct {
	kind     waitKind
	interval interval
}

type waitKind string

const (
	kindAfter waitKind = "after"
	kindWatch waitKind = "watch"
	kindPark  waitKind = "park"
	// kindPrepare fetches a prerequisite of Create, such as an image.
	kindPrepare waitKind = "prepare"
	// kindFirstProbe probes a new instance until it passes.
	kindFirstProbe waitKind = "firstProbe"
	kindDone       waitKind = "done"
)

// after waits for a timer.
func after(p interval) wait { return wait{kindAfter, p} }

// watch polls the provider until the instance changes.
func watch(p interval) wait { return wait{kindWatch, p} }

// park waits for a message that may fix a permanent error, with a slow retry as a fallback.
func park(p interval) wait { return wait{kindPark, p} }

// prepare waits for the provider's Prepare. It can take hours, so messages must be able to
// interrupt it.
func prepare() wait { return wait{kind: kindPrepare} }

// firstProbe waits until a new instance passes a probe.
func firstProbe() wait { return wait{kind: kindFirstProbe} }

// done closes the workflow.
func done() wait { return wait{kind: kindDone} }

// decide picks the next action from the state and the latest observation. It is pure.
func decide(s State, o observation) plan { return s.deferForDrain(decideWithoutDrain(s, o), o) }

func decideWithoutDrain(s State, o observation) plan {
	switch {
	case s.SkipCleanup != "":
		return decideSkipCleanup(s)
	case o.Failure != nil:
		return decideFailure(s, *o.Failure)
	case o.Gone && !s.lossConfirmed(o):
		return decideUnconfirmedLoss(s, o)
	case s.Deleting:
		return decideDeleting(o)
	case o.CreateFailed != nil:
		return decideCreateFailed(s, *o.CreateFailed)
	default:
		return decideActive(s, o)
	}
}

// decideUnconfirmedLoss waits before acting on a NotFound, and waits longer if the backend may
// not list a new instance yet.
func decideUnconfirmedLoss(s State, o observation) plan {
	p := plan{actionNone, s.phase(), v1.ReasonInstanceLost, after(intervalConfirm)}
	switch {
	case s.Removing:
		p.Reason = v1.ReasonReplacing
	case s.mayBeInvisible(o.At):
		p.Next, p.Reason = after(intervalBusy), v1.ReasonProvisioning
	case s.Status.ProviderID == "":
		p.Reason = v1.ReasonProvisioning
	}
	if o.StillListed {
		p.Next = after(intervalBusy)
		if (s.Deleting || s.Removing) && o.DeleteDue {
			p.Action = actionDelete
		}
	}
	if s.Deleting {
		p.Reason = v1.ReasonInProgress
	}
	return p
}

func decideDeleting(o observation) plan {
	if o.Instance == nil && o.CreateFailed == nil {
		return plan{actionForget, v1.PhaseDeleting, v1.ReasonInProgress, done()}
	}
	p := plan{actionDelete, v1.PhaseDeleting, v1.ReasonInProgress, watch(intervalBusy)}
	if !o.mayDelete() {
		p.Action = actionNone
	}
	return p
}

// mayDelete reports whether to call Delete: not during a deletion, nor soon after the last call.
func (o observation) mayDelete() bool {
	return o.DeleteDue && (o.Instance == nil || !o.Instance.Deleting)
}

func decideActive(s State, o observation) plan {
	inst := o.Instance
	if inst == nil {
		return decideCreate(s, o)
	}
	reason := s.replaceReason(inst)
	if reason != "" && s.cloudInitUnknown() && !s.Removing {
		return blockOnCloudInit()
	}
	// Keep a working instance as long as its replacement could not be created.
	deferred := reason == v1.ReasonReplacing && o.Secret != nil && s.pendingReplacement() != ""
	if reason != "" && !deferred {
		p := plan{actionDelete, v1.PhaseReplacing, reason, watch(intervalBusy)}
		if !o.mayDelete() {
			p.Action = actionNone
		}
		return p
	}
	return decideWatch(s, o)
}

// decideWatch picks how to watch an instance that needs no replacement.
func decideWatch(s State, o observation) plan {
	switch {
	case o.Instance.State != providers.StateRunning || o.Instance.IP == "":
		return plan{actionNone, v1.PhaseProvisioning, v1.ReasonProvisioning, watch(intervalBusy)}
	case o.Secret != nil:
		return plan{actionNone, v1.PhaseRunning, o.Secret.reason(), watch(intervalSecret)}
	case s.Status.AwaitingProbe && !s.Spec.HealthCheck.Disabled:
		return plan{actionNone, v1.PhaseRunning, v1.ReasonCreated, firstProbe()}
	default:
		return plan{actionNone, v1.PhaseRunning, v1.ReasonCreated, watch(intervalSteady)}
	}
}

// decideCreate creates a missing instance, unless a backoff or unavailable user-data delays it.
func decideCreate(s State, o observation) plan {
	p := plan{actionCreate, v1.PhaseProvisioning, createReason(s, o), watch(intervalBusy)}
	switch {
	case s.cloudInitUnknown():
		p = blockOnCloudInit()
	case o.Secret != nil:
		p = decideFailure(s, *o.Secret)
	case !o.CreateDue && s.crashLooping():
		p = plan{actionNone, v1.PhaseBlocked, v1.ReasonNeverHealthy, park(intervalBlocked)}
	case !o.CreateDue:
		p = plan{actionNone, v1.PhasePending, createReason(s, o), after(intervalRecreate)}
	default:
		return p
	}
	if o.Gone {
		p.Action = actionForget
		if p.Next.kind == kindWatch { // there is nothing to watch
			p.Next = after(p.Next.interval)
		}
		if p.Phase != v1.PhaseBlocked {
			p.Phase = v1.PhasePending
		}
	}
	return p
}

// createReason returns the condition reason for creating an instance.
func createReason(s State, o observation) string {
	switch {
	case o.Gone && s.Status.ProviderID != "" && !s.Removing:
		return v1.ReasonInstanceLost
	case o.CreateDue:
		return v1.ReasonProvisioning
	default:
		return cmp.Or(s.reason(), v1.ReasonInstanceLost) // keep the reason during the backoff
	}
}

// decideCreateFailed handles an asynchronous create failure: wait according to its class, then
// delete any remains. It skips the wait if the spec changed or a replacement was requested.
func decideCreateFailed(s State, f failure) plan {
	if s.Lapsed == s.Attempt || s.Replace != "" || !s.current() {
		return plan{actionDelete, v1.PhaseReplacing, v1.ReasonCreateFailed, watch(intervalBusy)}
	}
	p := plan{actionNone, v1.PhaseProvisioning, v1.ReasonCreateFailed, after(intervalRetry)}
	switch f.Class {
	case providers.ErrPermanent:
		p.Phase, p.Next = v1.PhaseBlocked, park(intervalBlocked)
	case providers.ErrQuotaExceeded:
		p.Next = after(intervalQuota)
	case providers.ErrNotFound, providers.ErrTransient:
	}
	return p
}

// decideFailure handles a provider error. The workflow never fails on one.
func decideFailure(s State, f failure) plan {
	p := plan{Action: actionNone, Phase: s.phase(), Reason: f.reason()}
	switch {
	case f.Class == providers.ErrPermanent && !s.Deleting:
		p.Phase, p.Next = v1.PhaseBlocked, park(intervalBlocked)
	case f.Reason == v1.ReasonLeftBehind:
		// The instance's host is no longer configured, so retrying cannot help.
		p.Next = done()
	case f.Class == providers.ErrPermanent && f.Read && s.Status.ProviderID != "":
		// Get will never succeed for this ID, so a successful Delete is final (contract §2.2).
		return plan{actionDelete, v1.PhaseDeleting, v1.ReasonInProgress, done()}
	case f.Class == providers.ErrPermanent, f.Class == providers.ErrQuotaExceeded:
		p.Next = s.retryWait(f, intervalQuota)
	default:
		p.Next = s.retryWait(f, intervalRetry)
	}
	return p
}

// retryWait retries a failed read with a watch, which adds no history during an outage, and
// anything else with a timer.
func (s State) retryWait(f failure, p interval) wait {
	if f.Read && s.Status.ProviderID != "" {
		return watch(p)
	}
	return after(p)
}

// reason returns the condition reason for f.
func (f failure) reason() string {
	if f.Reason != "" {
		return f.Reason
	}
	switch f.Class {
	case providers.ErrQuotaExceeded:
		return v1.ReasonQuotaExceeded
	case providers.ErrPermanent:
		return v1.ReasonPermanentError
	case providers.ErrNotFound, providers.ErrTransient:
	}
	return v1.ReasonTransientError
}
