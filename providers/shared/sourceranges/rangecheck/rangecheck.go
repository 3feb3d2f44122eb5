// Package rangecheck defines the target of the provider check that tells whether a managed
// firewall admits the worker.
package rangecheck

import "github.com/egressfleet/egressfleet/providers"

// Target is the target's name. Its message is a clause that gives the cause and the fix. Details
// that may vary from check to check follow in parentheses.
const Target = "sourceRanges"

// Reasons of a target that is ready.
const (
	ReasonAdmitted = "Admitted"
	// ReasonNotListed means that no range contains the public address, but nothing shows that the
	// worker needs one.
	ReasonNotListed = "NotListed"
)

// Reasons of a target that is not ready.
const (
	ReasonNotAdmitted     = "NotAdmitted"
	ReasonAddressUnknown  = "AddressUnknown"
	ReasonAddressUnstable = "AddressUnstable"
	ReasonUpdateFailed    = "UpdateFailed"
	ReasonSeveralMachines = "SeveralMachines"
	// ReasonProxiesUnreachable means that a range contains the public address, but no proxy responds.
	ReasonProxiesUnreachable = "ProxiesUnreachable"
)

// Problem returns the message of Target if it is among targets and not ready, and otherwise "".
func Problem(targets []providers.TargetStatus) string {
	for _, t := range targets {
		if t.Target == Target && !t.Ready {
			return t.Message
		}
	}
	return ""
}
