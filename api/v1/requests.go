package v1

import (
	"fmt"
	"strings"
	"time"
)

// MaxReason is the maximum length of a reason, in bytes.
const MaxReason = 1 << 10

// Limits of Hold.For.
const (
	MinHold = time.Second
	MaxHold = 365 * 24 * time.Hour
)

// Why is a replace, retry or resume request. Its reason appears in the timeline.
type Why struct {
	Reason string `json:"reason,omitempty"` // at most MaxReason bytes
}

// Validate returns nil or a *FieldError.
func (w Why) Validate() error { return validateReason(w.Reason) }

// Hold is a request to take a proxy out of discovery.
type Hold struct {
	Reason string   `json:"reason,omitempty"` // at most MaxReason bytes
	For    Duration `json:"for,omitempty"`    // empty: until it is resumed
}

// Validate returns nil or a *FieldError.
func (h Hold) Validate() error {
	if err := validateReason(h.Reason); err != nil {
		return err
	}
	if err := h.For.validate("for"); err != nil || h.For == "" {
		return err
	}
	switch d := h.For.Or(0); {
	case d < MinHold:
		return &FieldError{"for", truncate(string(h.For)), "is less than 1s"}
	case d > MaxHold:
		return &FieldError{"for", truncate(string(h.For)), "is more than a year; leave it out and end the hold with resume"}
	default:
		return nil
	}
}

// Deletion is a request to delete a proxy.
type Deletion struct {
	Reason string // at most MaxReason bytes
	// SkipCleanup closes the Proxy without deleting its instance. It requires a reason.
	SkipCleanup bool
}

// Validate returns nil or a *FieldError.
func (d Deletion) Validate() error {
	if d.SkipCleanup && strings.TrimSpace(d.Reason) == "" {
		return &FieldError{
			"reason", truncate(d.Reason),
			"is empty; skipCleanup may leave an instance behind and needs a reason",
		}
	}
	return validateReason(d.Reason)
}

func validateReason(reason string) error {
	if len(reason) <= MaxReason {
		return nil
	}
	return &FieldError{"reason", truncate(reason), fmt.Sprintf("has %d bytes, more than %d", len(reason), MaxReason)}
}
