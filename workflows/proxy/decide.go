package proxy

import (
	"cmp"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// decide picks the next action from the state and the latest observation. It is pure.
func decide(s State, o observation) plan { return s.deferForDrain(decideWithoutDrain(s, o), o) }

// decideWithoutDrain goes through the cases in an order that matters. A failed read or an
// unconfirmed NotFound says nothing about the instance, so both come before any case that would take
// its absence as a reason to create another one or to close the workflow.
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

// decideUnconfirmedLoss waits before acting on a NotFound, and waits longer if the backend may not
// show a new instance yet. If the listing still has an instance that should be going away, the
// earlier Delete may have had no effect, and is repeated.
func decideUnconfirmedLoss(s State, o observation) plan {
	p := plan{actionNone, s.phase(), v1.ReasonInstanceLost, after(intervalConfirm)}
	switch {
	case s.DeletingInstance:
		p.Reason = v1.ReasonReplacing
	case s.mayBeInvisible(o.At):
		p.Next, p.Reason = after(intervalBusy), v1.ReasonProvisioning
	case s.Status.ProviderID == "":
		p.Reason = v1.ReasonProvisioning
	}
	if o.StillListed {
		p.Next = after(intervalBusy)
		if unwanted := s.Deleting || s.DeletingInstance; unwanted && o.DeleteDue {
			p.Action = actionDelete
		}
	}
	if s.Deleting {
		p.Reason = v1.ReasonInProgress
	}
	return p
}

// decideDeleting deletes the instance, or the remains of a failed create, and closes the workflow
// when a read finds neither.
func decideDeleting(o observation) plan {
	if o.Instance == nil && o.CreateFailed == nil {
		return plan{actionForget, v1.PhaseDeleting, v1.ReasonInProgress, done()}
	}
	return plan{o.deleteIfDue(), v1.PhaseDeleting, v1.ReasonInProgress, watch(intervalBusy)}
}

// deleteIfDue calls for a Delete, except while the backend is deleting the instance or soon after
// the last call.
func (o observation) deleteIfDue() action {
	inProgress := o.Instance != nil && o.Instance.Deleting
	if o.DeleteDue && !inProgress {
		return actionDelete
	}
	return actionNone
}

// decideActive decides for a proxy that is not being deleted.
//
// No single round carries out a replacement. It is a Delete here, and a Create in a later round that
// finds no instance. The order is forced: all instances of a proxy have the same name, which is what
// makes Create idempotent, so a Create that came first could only return the old instance.
func decideActive(s State, o observation) plan {
	if o.Instance == nil {
		return decideCreate(s, o)
	}
	reason := s.replaceReason(o.Instance)
	// The instance works, and its successor could not be created without the secret.
	waitsForSecret := reason == v1.ReasonReplacing && o.Secret != nil && s.pendingReplacement() != ""
	switch {
	case reason == "":
		return decideWatch(s, o)
	case s.cloudInitUnknown() && !s.DeletingInstance:
		return blockOnCloudInit()
	case waitsForSecret:
		return decideWatch(s, o)
	default:
		return plan{o.deleteIfDue(), v1.PhaseReplacing, reason, watch(intervalBusy)}
	}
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
	// No instance is created in this round, but the record of a lost one must still be dropped.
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
	case o.Gone && s.Status.ProviderID != "" && !s.DeletingInstance:
		return v1.ReasonInstanceLost
	case o.CreateDue:
		return v1.ReasonProvisioning
	default:
		return cmp.Or(s.reason(), v1.ReasonInstanceLost) // keep the reason during the backoff
	}
}

// decideCreateFailed handles a create that the backend accepted and failed later. It takes two
// rounds. The first backs off according to the error's class, and the second deletes whatever the
// create left behind. A new spec or a replace request skips the backoff.
func decideCreateFailed(s State, f failure) plan {
	backedOff := s.BackedOffAttempt == s.Attempt
	overtaken := s.Replace != "" || !s.matchesSpec()
	if backedOff || overtaken {
		return plan{actionDelete, v1.PhaseReplacing, v1.ReasonCreateFailed, watch(intervalBusy)}
	}
	p := plan{actionNone, v1.PhaseProvisioning, v1.ReasonCreateFailed, after(intervalRetry)}
	switch f.Class {
	case providers.ErrPermanent:
		p.Phase = v1.PhaseBlocked
		p.Next = park(intervalBlocked)
	case providers.ErrQuotaExceeded:
		p.Next = after(intervalQuota)
	case providers.ErrNotFound, providers.ErrTransient:
	}
	return p
}

// decideFailure handles a provider error. The workflow never fails on one, because a closed workflow
// could no longer delete its instance.
func decideFailure(s State, f failure) plan {
	p := plan{Action: actionNone, Phase: s.phase(), Reason: f.reason()}
	switch {
	case f.Class == providers.ErrPermanent && !s.Deleting:
		p.Phase = v1.PhaseBlocked
		p.Next = park(intervalBlocked)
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
