package pool

import (
	"fmt"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
	"github.com/egressfleet/egressfleet/workflows/internal/startcheck"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// Input is the input of the Pool workflow. The minimum is {"spec": {"replicas": 2, "template":
// {"spec": {"provider": "local", "port": 3128}}}}.
type Input struct {
	Spec   v1.PoolSpec       `json:"spec,omitzero"`
	Labels map[string]string `json:"labels,omitempty"`
	// RequestID is returned as UpdateResult.CreatedBy, so that a caller can tell a create from an update.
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

func (in *Input) validate(ctx workflow.Context, namespace, name string) error {
	switch cloudInit := in.Spec.Template.Spec.CloudInit; {
	case in.decodeErr != nil:
		return fmt.Errorf("input: %w", in.decodeErr)
	case in.State != nil:
		return nil // validated by the first run
	case cloudInit.IsRedacted():
		return &v1.FieldError{
			Field: "spec.template.spec.cloudInit.inline", Value: cloudInit.Inline,
			Problem: "is redacted; a new pool needs the cloud-init itself",
		}
	default:
		p := v1.Pool{Metadata: v1.Metadata{Namespace: namespace, Name: name, Labels: in.Labels}, Spec: in.Spec}
		if err := startcheck.Refuse(ctx, speccheck.PoolLabelCount(p)); err != nil {
			return err
		}
		if err := p.Validate(); err != nil {
			return err
		}
		return startcheck.Refuse(ctx, speccheck.Pool(p))
	}
}
