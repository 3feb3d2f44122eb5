package cloudapi

import "github.com/egressfleet/egressfleet/providers"

// Confined is an optional interface of a provider that lists more locations than its settings let it create in.
type Confined interface {
	// MayCreateIn takes an entry of providers.Inventory.Omitted.
	MayCreateIn(location string) bool
}

// MayCreateIn reports whether the settings of p allow an instance in a location that a listing has omitted.
func MayCreateIn(p providers.Provider, location string) bool {
	confined, ok := providers.As[Confined](p)
	return !ok || confined.MayCreateIn(location)
}
