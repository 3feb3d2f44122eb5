// Package diagnosis defines what a provider tells "egressfleet doctor" about its account.
package diagnosis

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Diagnoser is an optional interface of providers, found with providers.As.
type Diagnoser interface {
	// Diagnose reports, as far as the backend tells, whether it could run plan. It creates and
	// changes nothing, and returns promptly when ctx is done. Findings never contain secrets.
	Diagnose(ctx context.Context, plan Plan) []Finding
}

// Plan is what a fleet will ask of a provider.
type Plan struct {
	Placement providers.Placement
	Port      int
	// Instances is the most that exist at once, including a rollout's surge. Those of the
	// installation that exist already are part of this number.
	Instances int
}

// Finding is the result of one check.
type Finding struct {
	// Subject is what was checked, such as "credentials", "permissions", "region us-east-2",
	// "machine type", "image" or "quota".
	Subject string `json:"subject"`
	Result  Result `json:"result"`
	Message string `json:"message"`
	Fix     string `json:"fix,omitempty"` // required unless Result is OK
}

// Result is the outcome of a check.
type Result string

// The outcomes of a check.
const (
	OK      Result = "ok"
	Unknown Result = "unknown" // the backend does not tell; Fix says where to look
	Warning Result = "warning" // the fleet can start, but something may fail later
	Failed  Result = "failed"  // the fleet cannot start or rotate
)

// Pass returns the Finding of a check that found nothing wrong.
func Pass(subject, message string) Finding {
	return Finding{Subject: subject, Result: OK, Message: message}
}

// New returns a Finding. It truncates message, which may quote a backend's response.
func New(subject string, result Result, message, fix string) Finding {
	return Finding{Subject: subject, Result: result, Message: providerkit.Truncate(message), Fix: fix}
}
