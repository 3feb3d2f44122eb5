package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// observeSecrets reads the digests of the spec's secrets if they are unknown or stale. The workflow
// never sees their content, which would end up in its history.
//
// It also reads them before every replacement, however recent the digests are. A replacement deletes
// before it creates, so a secret that has gone missing would otherwise be noticed only by the Create,
// when the working instance is already gone.
//
// It loops because an apply may name other secrets during the read.
func (e *entity) observeSecrets(ctx workflow.Context, o *observation) {
	s := &e.state
	e.replayMarkWithoutTLS(ctx, o.Mark)
	if !s.version8 && s.mayReplace(*o) {
		s.SecretStale = true
	}
	for o.Secret == nil && s.needsDigests() {
		o.Secret = e.refreshDigests(ctx)
	}
}

// mayReplace reports whether o may lead to deleting the instance or creating its successor.
func (s State) mayReplace(o observation) bool {
	if o.Instance == nil {
		lossMayBeConfirmed := s.DeletingInstance || s.NotFounds > 0
		return o.Gone && lossMayBeConfirmed
	}
	otherSpec := o.Mark != nil && o.Mark.SpecHash != s.CreatedFromHash
	otherLogin := !s.lacksDrain && o.Mark != nil && o.Mark.LoginDigest != s.Status.LoginDigest
	otherCertificate := o.Mark != nil && o.Mark.Certificate.SHA256 != s.Status.Certificate.SHA256
	return otherSpec || otherLogin || otherCertificate || s.pendingReplacement() != ""
}

// needsDigests reports whether the spec's secrets must be read.
func (s State) needsDigests() bool {
	return usesSecrets(s.Spec) && !s.Deleting && (s.SecretStale || !s.digestsKnown())
}

// usesSecrets reports whether instances of spec are created from a secret.
func usesSecrets(spec v1.ProxySpec) bool {
	return spec.CloudInit.SecretRef != nil || spec.AuthRef != nil || spec.TLS != nil
}

// refreshDigests reads the digests of the spec's secrets. It clears SecretStale first, so that a
// refresh that is requested during the reads is not lost.
func (e *entity) refreshDigests(ctx workflow.Context) *failure {
	e.state.SecretStale = false
	err := e.readCloudInitDigest(ctx)
	if err == nil {
		err = e.readLoginDigest(ctx)
	}
	if err == nil {
		err = e.readCertificate(ctx)
	}
	if err != nil {
		e.state.SecretStale = true
		return &failure{Fault: providererr.Decode(err), Read: true}
	}
	return nil
}

// readCloudInitDigest reads the digest of the spec's secretRef, if it has one.
func (e *entity) readCloudInitDigest(ctx workflow.Context) error {
	ref := e.state.Spec.CloudInit.SecretRef
	if ref == nil {
		return nil
	}
	ctx = e.callContext(ctx, "read the digest of the cloud-init secret", activities.PriorityRead)
	in := instance.DigestInput{Provider: e.state.Spec.Provider, Ref: *ref, RefuseBlank: e.state.CreatedFromHash != ""}
	if e.state.Secret != nil {
		in.Known = e.state.Secret.SHA256
	}
	var digest instance.SecretDigest
	if err := e.runActivityInto(ctx, instances.DigestCloudInit, in, &digest); err != nil {
		return err
	}
	if !e.state.version8 && digest.SHA256 != in.Known {
		e.state.resetBackoff()
	}
	e.state.Secret = &digest
	return nil
}

// readLoginDigest reads the digest of the spec's authRef, if it has one.
func (e *entity) readLoginDigest(ctx workflow.Context) error {
	s := &e.state
	if s.Spec.AuthRef == nil {
		return nil
	}
	ctx = e.callContext(ctx, "read the digest of the login", activities.PriorityRead)
	in := instance.DigestInput{Provider: s.Spec.Provider, Ref: *s.Spec.AuthRef, CloudInit: s.Spec.CloudInit}
	var digest instance.LoginDigest
	if err := e.runActivityInto(ctx, instances.DigestLogin, in, &digest); err != nil {
		return err
	}
	if s.Login == nil || *s.Login != digest {
		s.resetBackoff()
	}
	s.Login = &digest
	return nil
}

// digestsKnown reports whether the digests of the spec's secrets are available.
func (s State) digestsKnown() bool {
	return s.userDataKnown() && s.loginKnown() && s.certificateKnown()
}

func (s State) userDataKnown() bool {
	ref := s.Spec.CloudInit.SecretRef
	return ref == nil || (s.Secret != nil && s.Secret.Ref == *ref)
}

// userData returns the digest of the user-data, or "" if there is none.
func (s State) userData() string {
	if digest, redacted := s.Spec.CloudInit.StandsFor(); redacted {
		return digest
	}
	switch ref := s.Spec.CloudInit.SecretRef; {
	case ref == nil && len(s.Spec.CloudInit.Bytes()) == 0:
		return ""
	case ref == nil:
		return v1.Digest(s.Spec.CloudInit.Bytes())
	case s.userDataKnown():
		return s.Secret.SHA256
	default:
		return ""
	}
}

// loginKnown reports whether the digest of the spec's login is available.
func (s State) loginKnown() bool {
	ref := s.Spec.AuthRef
	return ref == nil || (s.Login != nil && s.Login.Ref == *ref)
}

// loginDigest returns the digest of the spec's login, or "" if there is none.
func (s State) loginDigest() string {
	if s.Spec.AuthRef == nil || !s.loginKnown() {
		return ""
	}
	return s.Login.Digest
}

// hasSpecLogin reports whether the instance has the spec's login. The login is not part of the
// spec hash, so that the drift sweep can tell which secret has changed.
func (s State) hasSpecLogin() bool {
	return s.hasAuthRefOf(s.Spec) && s.Status.LoginDigest == s.loginDigest()
}

// hasAuthRefOf reports whether the instance was created with spec's authRef.
func (s State) hasAuthRefOf(spec v1.ProxySpec) bool {
	return v1.Proxy{Spec: s.Spec, Status: s.Status}.InstanceSpec().AuthRef == v1.Proxy{Spec: spec}.InstanceSpec().AuthRef
}
