package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// readCertificate reads the fingerprint of the spec's certificate, if it has one.
//
// Each instance records the fingerprint that it was created with. It therefore stays reachable after the secret has
// changed, until its turn in the rollout, and a gateway does not need the secret.
func (e *entity) readCertificate(ctx workflow.Context) error {
	s := &e.state
	if s.Spec.TLS == nil {
		return nil
	}
	ctx = e.callContext(ctx, "read the fingerprint of the certificate", activities.PriorityRead)
	in := instance.DigestInput{Provider: s.Spec.Provider, Ref: *s.Spec.TLS}
	var digest instance.CertificateDigest
	if err := e.runActivityInto(ctx, instances.DigestCertificate, in, &digest); err != nil {
		return err
	}
	if s.TLS == nil || s.TLS.Certificate.SHA256 != digest.Certificate.SHA256 {
		s.resetBackoff()
	}
	s.TLS = &digest
	return nil
}

// certificateKnown reports whether the fingerprint of the spec's certificate is available.
func (s State) certificateKnown() bool {
	ref := s.Spec.TLS
	return ref == nil || (s.TLS != nil && s.TLS.Ref == *ref)
}

// certificate returns the spec's certificate, or zero if there is none.
func (s State) certificate() v1.Certificate {
	if s.Spec.TLS == nil || !s.certificateKnown() {
		return v1.Certificate{}
	}
	return s.TLS.Certificate
}

// hasSpecCertificate reports whether the instance has the spec's certificate. Like the login, it is
// not part of the spec hash.
func (s State) hasSpecCertificate() bool {
	return s.hasTLSOf(s.Spec) && s.Status.Certificate.SHA256 == s.certificate().SHA256
}

// hasTLSOf reports whether the instance was created with spec's tls.
func (s State) hasTLSOf(spec v1.ProxySpec) bool {
	return v1.Proxy{Spec: s.Spec, Status: s.Status}.InstanceSpec().TLS == v1.Proxy{Spec: spec}.InstanceSpec().TLS
}

// droppedTLS reports whether the workflow is replaying what a worker without spec.tls did. That worker
// dropped the TLS fields from whatever it decoded, and so must the replay. They arrive in the input,
// in an apply and in an instance's mark. Call it only if they are present, so that the histories of
// other proxies hold no marker.
func (e *entity) droppedTLS(ctx workflow.Context) bool { return !e.tls.Applies(ctx, "tls") }

// replayInputWithoutTLS drops TLS from the state at the start of a run if an old worker did; see droppedTLS.
func (e *entity) replayInputWithoutTLS(ctx workflow.Context) {
	s := &e.state
	present := s.Spec.TLS != nil || v1.Proxy{Spec: s.Spec, Status: s.Status}.ServesTLS()
	if !present || !e.droppedTLS(ctx) {
		return
	}
	s.Spec.TLS = nil
	s.TLS = nil
	s.Status.Certificate = v1.Certificate{}
	if s.Status.InstanceSpec != nil {
		s.Status.InstanceSpec.TLS = v1.SecretRef{}
	}
}

// replayMarkWithoutTLS drops TLS from an observed mark if an old worker did; see droppedTLS.
func (e *entity) replayMarkWithoutTLS(ctx workflow.Context, mark *instance.SpecMark) {
	if mark != nil && mark.TLS != (v1.SecretRef{}) && e.droppedTLS(ctx) {
		mark.TLS = v1.SecretRef{}
		mark.Certificate = v1.Certificate{}
	}
}
