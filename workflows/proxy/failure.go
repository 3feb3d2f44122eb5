package proxy

import (
	"cmp"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Status.Failure is not behind a version. A worker of 0.8.0 drops it, and the two must replay each other's histories.
// So no command may depend on it, and digestOf leaves it out. It reaches the memo all the same, because it changes only
// together with the phase, a condition or the generation.

// noteFailure updates Status.Failure after a round that has set the conditions. f is the round's failure, or nil.
// Outside a round's end, forgetInstance clears a FailedDelete or FailedRun, and setSpec clears a FailedCreate.
func (s *State) noteFailure(now time.Time, p plan, f *failure, previous v1.ProxyStatus) {
	// The round that deletes the remains of a create reads its error again, even if that was of an earlier spec.
	isNewError := f != nil && f.Operation != "" && p.Action == actionNone
	hasServed := previous.Serving() || s.Served || s.hasFailure(v1.FailedRun)
	isNotRunning := f == nil && p.Action == actionNone && p.Phase == v1.PhaseProvisioning && s.NotFounds == 0
	switch {
	case isNewError:
		s.setFailure(now, v1.Failure{Operation: f.Operation, Class: string(f.Class), Reason: f.reason(), Message: f.Text})
	case hasServed && isNotRunning:
		message := cmp.Or(plaintext.Truncate(s.LastObserved.Reason, maxDetailLen), "the backend gives no reason")
		s.setFailure(now, v1.Failure{Operation: v1.FailedRun, Reason: v1.ReasonInstanceNotRunning, Message: message})
	}

	if s.isFailureOver() {
		s.Status.Failure = nil
	}
}

// isFailureOver reports whether the proxy has got past its Failure, or no longer needs to.
func (s State) isFailureOver() bool {
	if s.hasFailure(v1.FailedDelete) {
		// The phase would not tell: a proxy whose Delete was refused stays Running. Its reason returns to Created only
		// if the replacement is called off.
		return s.reason() == v1.ReasonCreated
	}
	isAccepted := s.reason() == v1.ReasonProvisioning && s.Status.ProviderID != ""
	if s.hasFailure(v1.FailedCreate) && isAccepted && !canComeLate(s.Status.Failure.Reason) {
		return true
	}
	// A timeout shows that the backend has accepted a later create, which has another problem.
	return s.Status.Phase == v1.PhaseRunning || s.Deleting || s.reason() == v1.ReasonProvisioningTimeout
}

// canComeLate reports whether a create that the backend has accepted can still fail for this reason. The other reasons,
// such as MaxInstancesReached, are the worker's own refusals, which an accepted create disproves.
func canComeLate(reason string) bool {
	return reason == v1.ReasonQuotaExceeded || reason == v1.ReasonPermanentError || reason == v1.ReasonTransientError
}

// setFailure stores a new value, because copies of the state share the old one.
func (s *State) setFailure(now time.Time, f v1.Failure) {
	f.Since = now
	if s.hasFailure(f.Operation) && s.Status.Failure.Reason == f.Reason {
		f.Since = s.Status.Failure.Since
	}
	s.Status.Failure = &f
}

func (s State) hasFailure(operation v1.FailedOperation) bool {
	return s.Status.Failure != nil && s.Status.Failure.Operation == operation
}
