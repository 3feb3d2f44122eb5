package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Adoption identifies the instance that a new Proxy takes over. It is serialised: never rename
// or retype a field.
type Adoption struct {
	ID              string `json:"id"`       // the instance, which must carry Input.UID
	CreatedFromHash string `json:"madeFrom"` // its spec hash
	// LoginDigest identifies its login, if the spec has an authRef.
	LoginDigest string `json:"loginDigest,omitempty"`
	// Certificate is the one that it serves, if the spec has tls.
	Certificate v1.Certificate `json:"certificate,omitzero"`
}

func (a *Adoption) validate(uid string) error {
	if a == nil || (uid != "" && a.ID != "" && a.CreatedFromHash != "") {
		return nil
	}
	return &v1.FieldError{Field: "adopt", Value: a.ID, Problem: "requires adopt.id, adopt.madeFrom and uid"}
}

// FromMark returns the input that restores a Proxy from its instance's spec mark, or an error if
// the mark is malformed. Marks do not store labels, the health check, deadlines or drainTimeout.
func FromMark(provider, uid, id, mark string) (Input, error) {
	var m specMark
	if err := json.Unmarshal([]byte(mark), &m); err != nil {
		return Input{}, errors.New("spec mark: invalid JSON") // err could quote secrets
	}
	in := Input{
		Spec: v1.ProxySpec{
			Provider: provider, Placement: m.Placement, Port: m.Port, CloudInit: m.CloudInit,
			AuthRef: m.AuthRef, TLS: m.TLS,
		},
		Pool: m.Pool, UID: uid,
		Adopt: &Adoption{ID: id, CreatedFromHash: m.SpecHash, LoginDigest: m.LoginDigest, Certificate: m.Certificate},
	}
	if err := m.validate(in.Spec); err != nil {
		return Input{}, fmt.Errorf("spec mark: %w", err)
	}
	return in, in.validate()
}

// validate checks that the mark matches its own hash. Adopting from an inconsistent mark would
// replace the instance.
func (m specMark) validate(spec v1.ProxySpec) error {
	digest, redacted := m.CloudInit.StandsFor()
	none := m.CloudInit == v1.CloudInit{} && m.Digest == ""
	onlySecretRef := m.CloudInit.SecretRef != nil && m.CloudInit.Inline+m.CloudInit.InlineBase64 == ""
	placeholder := redacted && digest == m.Digest
	if !none && !onlySecretRef && !placeholder {
		return fmt.Errorf("cloudInit: is neither a secretRef nor the placeholder for cloudInitSHA256 %q",
			abbreviate(m.Digest))
	}
	if (m.AuthRef == nil) != (m.LoginDigest == "") {
		return errors.New("authRef and loginDigest: only one of them is set")
	}
	if (m.TLS == nil) != (m.Certificate.SHA256 == "") {
		return errors.New("tls and certificate: only one of them is set")
	}
	if !MatchesSpecHash(m.SpecHash, spec, m.Digest) {
		return fmt.Errorf("specHash: %q does not match the placement, port and cloud-init, or is from a newer release",
			abbreviate(m.SpecHash))
	}
	return nil
}

// abbreviate shortens a digest for an error message. A corrupt mark could hold anything there.
func abbreviate(digest string) string {
	const maxLen = 12
	if len(digest) <= maxLen {
		return digest
	}
	return digest[:maxLen] + "…"
}

// adopt initialises the state from an existing instance. Earlier attempt numbers are unknown, so
// Attempt starts at the Unix time to avoid reusing a request ID.
func (s *State) adopt(a Adoption, now time.Time) {
	s.Status.ProviderID = a.ID
	s.Status.SpecHash = a.CreatedFromHash
	s.CreatedFromHash = a.CreatedFromHash
	s.Attempt, s.AttemptStartedAt, s.Seen = int(now.Unix()), now, true
	s.Status.LoginDigest = a.LoginDigest
	s.Status.Certificate = a.Certificate
	s.Served = true
	s.Status.Phase = s.phase()
	s.Status.SetCondition(now, s.adoptedCondition())
}

// cloudInitUnknown reports whether only the digest of the user-data is known, in which case no
// instance can be created.
func (s State) cloudInitUnknown() bool { return s.Spec.CloudInit.IsRedacted() }

func (s State) adoptedCondition() v1.Condition {
	c := v1.Condition{
		Type: v1.ConditionAdopted, Status: v1.ConditionTrue, Reason: v1.ReasonFromMarks,
		Message: "adopted from instance marks, which do not store labels, the health check, deadlines or drainTimeout; " +
			"apply the spec again",
	}
	if s.cloudInitUnknown() {
		c.Reason = v1.ReasonCloudInitUnknown
		c.Message = "adopted from instance marks, which do not store labels, the health check, deadlines, drainTimeout " +
			"or inline cloud-init; apply the spec again before the instance needs replacing"
	}
	return c
}

// clearAdopted drops the Adopted condition once a complete spec is applied.
func (e *entity) clearAdopted(spec v1.ProxySpec) {
	if _, adopted := e.state.Status.Condition(v1.ConditionAdopted); !adopted || spec.CloudInit.IsRedacted() {
		return
	}
	e.state.Status.DropCondition(v1.ConditionAdopted)
	e.dirty = true
}

// requireCloudInit rejects a change that needs a new instance if the user-data is redacted.
func (e *entity) requireCloudInit(kind string, spec v1.ProxySpec, replace bool) error {
	digest, redacted := spec.CloudInit.StandsFor()
	sameSecrets := e.state.hasAuthRefOf(spec) && e.state.hasTLSOf(spec)
	keepsInstance := !replace && MatchesSpecHash(e.state.CreatedFromHash, spec, digest) && sameSecrets
	if !redacted || keepsInstance {
		return nil
	}
	return reject(kind, Rejection{
		"spec.cloudInit.inline", spec.CloudInit.Inline,
		"is redacted, but this change needs a new instance; apply the spec with its cloud-init",
	})
}

// blockOnCloudInit is the plan when a new instance is needed but its user-data is unknown. The
// old instance stays because it may recover.
func blockOnCloudInit() plan {
	return plan{actionNone, v1.PhaseBlocked, v1.ReasonCloudInitUnknown, park(intervalBlocked)}
}
