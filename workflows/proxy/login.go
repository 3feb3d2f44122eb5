package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// loginKnown reports whether the digest of the spec's login is available.
func (s State) loginKnown() bool {
	ref := s.Spec.AuthRef
	return ref == nil || s.Login != nil && s.Login.Ref == *ref
}

// loginDigest returns the digest of the spec's login, or "" if there is none.
func (s State) loginDigest() string {
	if s.Spec.AuthRef == nil || !s.loginKnown() {
		return ""
	}
	return s.Login.Digest
}

// loginCurrent reports whether the instance has the spec's login. The login is not part of the
// spec hash, so that the drift sweep can tell which secret has changed.
func (s State) loginCurrent() bool {
	return s.hasAuthRefOf(s.Spec) && s.Status.LoginDigest == s.loginDigest()
}

// hasAuthRefOf reports whether the instance was created with spec's authRef.
func (s State) hasAuthRefOf(spec v1.ProxySpec) bool {
	return v1.Proxy{Spec: s.Spec, Status: s.Status}.InstanceSpec().AuthRef == v1.Proxy{Spec: spec}.InstanceSpec().AuthRef
}

// readLoginDigest reads the digest of the spec's authRef, if it has one.
func (e *entity) readLoginDigest(ctx workflow.Context) error {
	s := &e.state
	if s.Spec.AuthRef == nil {
		return nil
	}
	ctx = e.callContext(ctx, "read the digest of the login", activities.PriorityRead)
	in := instance.DigestInput{Provider: s.Spec.Provider, Ref: *s.Spec.AuthRef}
	var digest instance.LoginDigest
	if err := e.callResult(ctx, instances.DigestLogin, in, &digest); err != nil {
		return err
	}
	if s.Login == nil || *s.Login != digest {
		s.resetBackoff()
	}
	s.Login = &digest
	return nil
}
