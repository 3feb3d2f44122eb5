package proxy

import (
	"fmt"
	"strconv"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (e *entity) validateReplace(in ReplaceInput) error {
	if e.state.Status.ProviderID == "" {
		return reject(ErrConflict, Rejection{"status.providerID", "", "is empty: there is no instance to replace"})
	}
	if !in.Of.matches(e.uid, e.state.Status) {
		return reject(ErrConflict, Rejection{
			"status.instanceCreatedAt", e.state.Status.InstanceCreatedAt.UTC().Format(time.RFC3339Nano),
			"shows that another instance has already replaced the requested one",
		})
	}
	if in.isAutomatic() && e.state.replacementStopped() {
		return reject(ErrConflict, Rejection{
			"status.failedInstances", strconv.Itoa(e.state.Status.FailedInstances),
			"has stopped automatic replacements; retry to resume them",
		})
	}
	if err := e.requireCloudInit(ErrConflict, e.state.Spec, true); err != nil {
		return err
	}
	return e.rejectIfDeleting()
}

// isAutomatic reports whether a health round or feedback asked for the replacement. Those name the
// instance that they judged, so that a late request cannot replace its successor.
func (in ReplaceInput) isAutomatic() bool { return in.Of != InstanceIdentity{} }

// handleReplace records a request for a new instance.
//
// A broken cloud-init makes every instance unhealthy, and replacing them for ever would only cost
// money. Automatic requests therefore count the instances that never passed a probe, which slows and
// then stops them. A manual request suggests that the cause was fixed, and resets the count.
func (e *entity) handleReplace(ctx workflow.Context, in ReplaceInput) {
	s := &e.state
	alreadyRequested := s.Replace != ""
	switch {
	case !in.isAutomatic():
		s.resetBackoff()
	case s.isMember():
		e.retire(ctx, in.Reason)
		return
	case !s.version8 && s.neverHealthy() && !alreadyRequested:
		s.Status.FailedInstances++
	}
	s.Replace = v1.ReasonReplaceRequested
	e.wake(ctx, s.Replace, in.Reason)
	if !s.version8 {
		s.SecretStale = true
		s.Status.Phase = v1.PhaseReplacing
		s.Status.Since = workflow.Now(ctx)
	}
	e.requestDrain(ctx, in.Force)
}

// resetBackoff forgets failed instances after a change that may have fixed their cause.
func (s *State) resetBackoff() { s.RecentCreates, s.Status.FailedInstances = 0, 0 }

// neverHealthy reports whether the instance fails its probes and has never passed one.
func (s State) neverHealthy() bool {
	return !s.EverHealthy && s.Status.Healthy != nil && !*s.Status.Healthy
}

// replacementStopped reports whether automatic replacements are refused.
func (s State) replacementStopped() bool {
	return s.Status.ReplacementStopped() && s.neverHealthy() && s.Replace == ""
}

// crashLooping reports whether instances keep dying before they become healthy. Failed creates
// are excluded: their error class sets the retry interval.
func (s State) crashLooping() bool {
	createFailed := s.BackedOffAttempt == s.Attempt
	return !s.version8 && s.RecentCreates >= crashLoopAfter && !s.EverHealthy && !createFailed
}

// pendingReplacement returns why the instance is waiting to be replaced, or "".
func (s State) pendingReplacement() string {
	nothingToReplace := s.Status.ProviderID == "" || s.DeletingInstance || s.Deleting
	// Until newly named secrets have been read, matchesSpec cannot tell, and a change is assumed.
	specChanged := !s.matchesSpec() || s.Status.InstanceSpec != nil || !s.digestsKnown()
	switch {
	case s.version8 || nothingToReplace:
		return ""
	case s.Replace != "":
		return v1.ReasonReplaceRequested
	case specChanged:
		return v1.ReasonSpecChanged
	default:
		return ""
	}
}

// setReplacementConditions derives ReplacementPending and ReplacementStopped.
func (s *State) setReplacementConditions(now time.Time) {
	if reason := s.pendingReplacement(); reason != "" {
		s.Status.SetCondition(now, v1.Condition{
			Type: v1.ConditionReplacementPending, Status: v1.ConditionTrue, Reason: reason,
			Message: s.pendingMessage(),
		})
	} else {
		s.Status.DropCondition(v1.ConditionReplacementPending)
	}
	if s.replacementStopped() {
		s.Status.SetCondition(now, v1.Condition{
			Type: v1.ConditionReplacementStopped, Status: v1.ConditionTrue, Reason: v1.ReasonNeverHealthy,
			Message: fmt.Sprintf("%d instances in a row never passed a probe; fix the cloud-init or the firewall, "+
				"then apply, replace or retry", s.Status.FailedInstances+1),
		})
	} else {
		s.Status.DropCondition(v1.ConditionReplacementStopped)
	}
}

func (s State) pendingMessage() string {
	switch {
	case s.Status.Draining():
		return "the instance is replaced once it has drained"
	case s.Spec.AuthRef != nil || s.Spec.TLS != nil:
		return "the instance is replaced once the provider responds and the spec's secrets can be read"
	default:
		return "the instance is replaced once the provider responds and the cloud-init can be read"
	}
}
