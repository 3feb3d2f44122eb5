// Package price estimates what instances and their traffic cost.
package price

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
)

// Price is what one instance costs, before tax. A nil amount is unknown, which is not zero.
type Price struct {
	Currency     string   `json:"currency,omitempty"` // ISO 4217
	MachineType  string   `json:"machineType,omitempty"`
	Instance     *float64 `json:"instance,omitempty"` // a month, with its disk
	Address      *float64 `json:"address,omitempty"`  // a month, for its public IPv4 address
	TrafficPerTB *float64 `json:"trafficPerTB,omitempty"`
	// IncludedTB is the outbound traffic of each instance that costs nothing in a month.
	IncludedTB float64 `json:"includedTB,omitempty"`
	Source     string  `json:"source,omitempty"` // such as "Hetzner's API"
}

// Quoter is an optional interface, found with providers.As, of providers whose backend tells its
// prices to the same credential.
type Quoter interface {
	// Quotes returns the price of each machine type that the backend offers where the provider
	// creates instances. The first entries are the provider's own types, in its order of preference.
	// Where locations differ, the highest price counts.
	Quotes(ctx context.Context) ([]Price, error)
}

// Sized is an optional interface, found with providers.As, of providers with a default machine type.
type Sized interface {
	providers.Provider
	DefaultMachineType() string
}

// FallingBack is an optional interface, found with providers.As, of providers that create another
// machine type when their default is sold out.
type FallingBack interface {
	// FallbackMachineTypes returns the types that an instance may get instead of the default.
	FallbackMachineTypes() []string
}

// Unbilled is an optional interface, found with providers.As, of providers whose instances cost
// nothing unless a price block says otherwise.
type Unbilled interface {
	Unbilled()
}
