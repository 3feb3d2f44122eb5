package providers

import "context"

// Checker is an optional interface, found with As, that reports whether the backend is usable.
// Check returns one entry per target in a stable order, and returns promptly when ctx is done.
// Contract §8.
type Checker interface {
	Check(ctx context.Context) []TargetStatus
}

// TargetStatus is the health of one independently failing part of a backend, such as a project
// or a host.
type TargetStatus struct {
	Target  string            `json:"target"`
	Ready   bool              `json:"ready"`
	Reason  string            `json:"reason"` // a Reason constant, or one that the provider documents
	Message string            `json:"message,omitempty"`
	Details map[string]string `json:"details,omitempty"` // diagnostics, such as versions and capacity
	// Left is the remaining quota by resource name. It is exported as a metric.
	Left map[string]float64 `json:"-"`
}

// Values of TargetStatus.Reason common to all providers.
const (
	ReasonReachable    = "Reachable"
	ReasonTimeout      = "Timeout"
	ReasonUnreachable  = "Unreachable"
	ReasonUnauthorized = "Unauthorized"
	ReasonForbidden    = "Forbidden"
	ReasonAPIError     = "APIError"
)
