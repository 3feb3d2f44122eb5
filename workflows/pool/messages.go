package pool

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// ApplyInput is the input of apply. It replaces the spec and the labels.
type ApplyInput struct {
	proxy.Precondition
	Spec   v1.PoolSpec       `json:"spec"`
	Labels map[string]string `json:"labels,omitempty"`
}

// ScaleInput is the input of scale.
type ScaleInput struct {
	proxy.Precondition
	v1.Scale
}

// RotateInput is the input of rotate, which replaces every current member.
type RotateInput = proxy.ReasonInput

// DeleteInput is the input of the update and of the signal delete. Its options are passed on to
// the members.
type DeleteInput = proxy.DeleteInput

// UpdateResult is the result of every update. Its user-data is redacted.
type UpdateResult struct {
	Pool v1.Pool `json:"pool"`
	// CreatedBy is the ID of the request that created the Pool.
	CreatedBy string `json:"createdBy,omitempty"`
}
