// Package diagnosis helps a provider to tell "egressfleet doctor" about its account.
package diagnosis

import (
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// ReasonZoneDown is gcp.ReasonZoneDown, for packages that must not link Google's SDK.
const ReasonZoneDown = "ZoneDown"

// Pass returns the Finding of a check that found nothing wrong.
func Pass(subject, message string) providers.Finding {
	return providers.Finding{Subject: subject, Result: providers.FindingOK, Message: message}
}

// New returns a Finding. It truncates message, which may quote a backend's response.
func New(subject string, result providers.FindingResult, message, fix string) providers.Finding {
	return providers.Finding{Subject: subject, Result: result, Message: providerkit.Truncate(message), Fix: fix}
}
