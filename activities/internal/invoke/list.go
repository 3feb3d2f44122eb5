package invoke

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

const listTimeout = 2 * time.Minute

// Inventory lists a provider's instances. It prefers Inventorier, which reports skipped
// locations.
func Inventory(ctx context.Context, p providers.Provider) (providers.Inventory, error) {
	if full, ok := providers.As[providers.Inventorier](p); ok {
		return full.Inventory(ctx)
	}
	list, err := p.ListByTag(ctx)
	return providers.Inventory{Instances: list}, err
}

// List is Inventory with a timeout, so that a hung backend cannot delay the next sweep.
func List(ctx context.Context, name string, p providers.Provider) (providers.Inventory, error) {
	return WithTimeout(ctx, listTimeout, name, func(ctx context.Context) (providers.Inventory, error) {
		return Inventory(ctx, p)
	})
}
