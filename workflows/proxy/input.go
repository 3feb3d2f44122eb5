package proxy

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

// Input is the input of the Proxy workflow. The minimum is {"spec": {"provider": "local",
// "port": 3128}}.
type Input struct {
	Spec   v1.ProxySpec      `json:"spec,omitzero"`
	Labels map[string]string `json:"labels,omitempty"`
	// Pool is set by the Pool that creates a member, and by adoption.
	Pool string `json:"pool,omitempty"`
	// UID is set to adopt an existing instance.
	UID string `json:"uid,omitempty"`
	// Adopt identifies that instance, if known. Spec may then have redacted user-data.
	Adopt *Adoption `json:"adopt,omitempty"`
	// RequestID is returned as UpdateResult.CreatedBy, so that a caller can tell a create from an
	// update.
	RequestID string `json:"requestID,omitempty"`
	// State is set by continue-as-new.
	State *State `json:"state,omitempty"`

	decodeErr error
}

// UnmarshalJSON defers decoding errors to validate, because the SDK would treat them as
// retryable. Unknown fields are errors, except in state from another workflow version.
func (in *Input) UnmarshalJSON(raw []byte) error {
	type plain Input
	in.decodeErr = resource.DecodeInput(raw, (*plain)(in), func() bool { return in.State != nil })
	return nil
}

// isSubmitted reports whether the spec is new, rather than stored by an earlier run, a Pool or an
// instance's marks.
func (in *Input) isSubmitted() bool { return in.State == nil && in.Pool == "" && in.Adopt == nil }

func (in *Input) validate() error {
	if in.decodeErr != nil {
		return fmt.Errorf("input: %w", in.decodeErr)
	}
	if in.State != nil {
		return nil // validated by the first run
	}
	if in.UID != "" && !v1.IsName(in.UID) {
		return &v1.FieldError{Field: "uid", Value: in.UID, Problem: "is not a DNS label"}
	}
	if err := v1.ValidateLabels(in.Labels); err != nil {
		return err
	}
	if err := in.Adopt.validate(in.UID); err != nil {
		return err
	}
	_, wellFormed := in.Spec.CloudInit.StandsFor()
	adoptsPlaceholder := in.Adopt != nil && wellFormed
	if in.Spec.CloudInit.IsRedacted() && !adoptsPlaceholder {
		return &v1.FieldError{
			Field: "spec.cloudInit.inline", Value: in.Spec.CloudInit.Inline,
			Problem: "is redacted; a new proxy needs the cloud-init itself",
		}
	}
	return in.Spec.Validate()
}
