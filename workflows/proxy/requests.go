package proxy

import (
	"fmt"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// Precondition is what must hold for an update to be accepted.
type Precondition struct {
	// IfGeneration is the required generation; 0 matches any.
	IfGeneration int64 `json:"ifGeneration,omitempty"`
	// IfUID is the required UID; empty matches any. A delete signal honours it too.
	IfUID string `json:"ifUID,omitempty"`
}

// Check returns the rejection of an update whose precondition does not hold, or nil.
func (o Precondition) Check(uid string, generation int64) error {
	switch {
	case o.IfUID != "" && o.IfUID != uid:
		return reject(ErrConflict, Rejection{"metadata.uid", uid, "does not match the expected UID"})
	case o.IfGeneration != 0 && o.IfGeneration != generation:
		return reject(ErrConflict, Rejection{
			fleeterr.FieldGeneration, strconv.FormatInt(generation, 10),
			fmt.Sprintf("does not match the expected generation %d", o.IfGeneration),
		})
	default:
		return nil
	}
}

// ApplyInput is the input of apply. It replaces the spec and the labels.
type ApplyInput struct {
	Precondition
	Spec   v1.ProxySpec      `json:"spec"`
	Labels map[string]string `json:"labels,omitempty"`
}

// ReplaceInput is the input of replace. If Of is set, only that instance is replaced.
type ReplaceInput struct {
	Precondition
	Reason string           `json:"reason,omitempty"`
	Of     InstanceIdentity `json:"of,omitzero"`
	Force  bool             `json:"force,omitempty"` // skip or end the drain
}

// InstanceIdentity identifies one instance of a proxy. The zero value matches any instance.
type InstanceIdentity struct {
	UID       string    `json:"uid,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"` // status.instanceCreatedAt
}

// IdentityOf returns the InstanceIdentity of p's current instance.
func IdentityOf(p v1.Proxy) InstanceIdentity {
	return InstanceIdentity{p.Metadata.UID, p.Status.InstanceCreatedAt}
}

func (s InstanceIdentity) matches(uid string, status v1.ProxyStatus) bool {
	return s == InstanceIdentity{} || (s.UID == uid && s.CreatedAt.Equal(status.InstanceCreatedAt))
}

// ReasonInput is the input of retry and resume. Its reason appears in the timeline.
type ReasonInput struct {
	Precondition
	Reason string `json:"reason,omitempty"`
}

// DeleteInput is the input of the update and of the signal delete. SkipCleanup, which
// needs a reason, closes the workflow without waiting for the backend.
type DeleteInput struct {
	Precondition
	Reason      string `json:"reason,omitempty"`
	SkipCleanup bool   `json:"skipCleanup,omitempty"`
	Force       bool   `json:"force,omitempty"` // skip or end the drain
	// Extendable lets gateways extend the drain. A Pool sets it, and any later delete without it takes that back.
	Extendable bool `json:"extendable,omitempty"`
}

// HoldInput is the input of hold. Without For, the hold lasts until resume.
type HoldInput struct {
	Precondition
	Reason string      `json:"reason,omitempty"`
	For    v1.Duration `json:"for,omitempty"`
}

// UpdateResult is the result of every update. Its user-data is redacted.
type UpdateResult struct {
	Proxy v1.Proxy `json:"proxy"`
	// CreatedBy is the ID of the request that created the proxy.
	CreatedBy string `json:"bornOf,omitempty"`
}
