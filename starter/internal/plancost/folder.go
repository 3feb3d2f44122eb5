package plancost

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// priceTimeout is how long a backend has to give its prices, without which no cost is printed.
const priceTimeout = 5 * time.Second

// OfFolder builds the providers that changes use from a folder's providers file. The worker's last check would not do,
// because a new fleet has had none, and the file has often been edited just before. ok is false if the file is invalid.
func OfFolder(
	ctx context.Context, types providertype.Table, cfg settings.Folder, changes []Change,
) (_ Providers, ok bool) {
	entries, err := registry.LoadFile(cfg.ProvidersFile)
	if err != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(providers.WithLogger(ctx, slog.New(slog.DiscardHandler)), priceTimeout)
	defer cancel()
	all := Providers{}
	for _, e := range entries {
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.uses(e.Name) }) {
			continue
		}
		p, release, err := types.Build(ctx, e, cfg.Installation)
		if err != nil {
			return nil, false
		}
		prices, _ := price.Of(ctx, p) // falls back to the stated prices
		all[e.Name] = Provider{Prices: prices, MaxInstances: ceiling.Of(p)}
		release()
	}
	return all, true
}

func (c Change) uses(provider string) bool {
	parts := slices.Concat(partsOf(c.Before), partsOf(c.After))
	return slices.ContainsFunc(parts, func(p part) bool { return p.spec.Provider == provider })
}
