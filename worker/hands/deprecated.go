// Package hands holds the released names of the worker's fleet client adapters.
package hands

import "github.com/egressfleet/egressfleet/internal/fleet/fleetadapter"

// Adapters from the fleet client to the interfaces that activities declare.
//
// Deprecated: The adapters are internal to the worker. These aliases continue to work.
type (
	Owners   = fleetadapter.Ownership
	Adopters = fleetadapter.Adoption
	Watched  = fleetadapter.Drift
	Probed   = fleetadapter.Health
	Judged   = fleetadapter.Feedback
)
