// Package price estimates what instances and their traffic cost.
package price

import "github.com/egressfleet/egressfleet/providers"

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
