// Package price estimates what instances and their traffic cost.
package price

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
)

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

// Regional is an optional interface, found with providers.As, of a providers.Quoter whose quotes may not hold in every
// place that a Proxy can name. Such a provider has a setting "locations", with which they do.
type Regional interface {
	// QuotedPlaces returns the regions and zones in which the quotes hold, or nil if they hold in all.
	QuotedPlaces(ctx context.Context) ([]string, error)
}

// Unbilled is an optional interface, found with providers.As, of providers whose instances cost
// nothing unless a price block says otherwise.
type Unbilled interface {
	Unbilled()
}
