package providers

import "context"

// Diagnoser is an optional interface, found with As, of providers that can check their account
// before a fleet starts.
type Diagnoser interface {
	// Diagnose reports, as far as the backend tells, whether it could run plan. It creates and
	// changes nothing, and returns promptly when ctx is done. Findings never contain secrets.
	Diagnose(ctx context.Context, plan Plan) []Finding
}

// Plan is what a fleet will ask of a provider.
type Plan struct {
	Placement Placement
	Port      int
	// Instances is the most that exist at once, including a rollout's surge. Those of the
	// installation that exist already are part of this number.
	Instances int
}

// Finding is the result of one check.
type Finding struct {
	// Subject is what was checked, such as "credentials", "permissions", "region us-east-2",
	// "machine type", "image" or "quota".
	Subject string        `json:"subject"`
	Result  FindingResult `json:"result"`
	Message string        `json:"message"`
	Fix     string        `json:"fix,omitempty"` // required unless Result is FindingOK
}

// FindingResult is the outcome of a check.
type FindingResult string

// The outcomes of a check.
const (
	FindingOK      FindingResult = "ok"
	FindingUnknown FindingResult = "unknown" // the backend does not tell; Fix says where to look
	FindingWarning FindingResult = "warning" // the fleet can start, but something may fail later
	FindingFailed  FindingResult = "failed"  // the fleet cannot start or rotate
)
