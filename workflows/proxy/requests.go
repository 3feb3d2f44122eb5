package proxy

import (
	"fmt"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Only is the precondition of an update.
type Only struct {
	// IfGeneration is the required generation; 0 matches any.
	IfGeneration int64 `json:"ifGeneration,omitempty"`
	// IfUID is the required UID; empty matches any. A delete signal honours it too.
	IfUID string `json:"ifUID,omitempty"`
}

// Check returns the rejection of an update whose precondition does not hold, or nil.
func (o Only) Check(uid string, generation int64) error {
	switch {
	case o.IfUID != "" && o.IfUID != uid:
		return reject(ErrConflict, Refusal{"metadata.uid", uid, "does not match the expected UID"})
	case o.IfGeneration != 0 && o.IfGeneration != generation:
		return reject(ErrConflict, Refusal{
			FieldGeneration, strconv.FormatInt(generation, 10),
			fmt.Sprintf("does not match the expected generation %d", o.IfGeneration),
		})
	default:
		return nil
	}
}

// ApplyInput is the input of apply. It replaces the spec and the labels.
type ApplyInput struct {
	Only
	Spec   v1.ProxySpec      `json:"spec"`
	Labels map[string]string `json:"labels,omitempty"`
}

// ReplaceInput is the input of replace. If Of is set, only that instance is replaced.
type ReplaceInput struct {
	Only
	Reason string  `json:"reason,omitempty"`
	Of     Subject `json:"of,omitzero"`
	Force  bool    `json:"force,omitempty"` // skip or end the drain
}

// Subject identifies one instance of a proxy. The zero value matches any instance.
type Subject struct {
	UID       string    `json:"uid,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"` // status.instanceCreatedAt
}

// SubjectOf returns the Subject of p's current instance.
func SubjectOf(p v1.Proxy) Subject { return Subject{p.Metadata.UID, p.Status.InstanceCreatedAt} }

func (s Subject) matches(uid string, status v1.ProxyStatus) bool {
	return s == Subject{} || (s.UID == uid && s.CreatedAt.Equal(status.InstanceCreatedAt))
}

// Why is the input of retry and resume. Its reason appears in the timeline.
type Why struct {
	Only
	Reason string `json:"reason,omitempty"`
}

// DeleteInput is the input of the update and of the signal delete. SkipCleanup, which
// needs a reason, closes the workflow without waiting for the backend.
type DeleteInput struct {
	Only
	Reason      string `json:"reason,omitempty"`
	SkipCleanup bool   `json:"skipCleanup,omitempty"`
	Force       bool   `json:"force,omitempty"` // skip or end the drain
	// Extendable lets gateways extend the drain. A Pool sets it, and any later delete without it takes that back.
	Extendable bool `json:"extendable,omitempty"`
}

// HoldInput is the input of hold. Without For, the hold lasts until resume.
type HoldInput struct {
	Only
	Reason string      `json:"reason,omitempty"`
	For    v1.Duration `json:"for,omitempty"`
}

// Receipt is the result of every update. Its user-data is redacted.
type Receipt struct {
	Proxy v1.Proxy `json:"proxy"`
	// BornOf is the ID of the request that created the proxy.
	BornOf string `json:"bornOf,omitempty"`
}
