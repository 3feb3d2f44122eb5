package cli

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/plancost"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// printCostChanges writes to standard error, so that scripts can go on reading the output. checked is called unless the
// fleet is a folder's.
func (a *app) printCostChanges(
	ctx context.Context, f Fleet, changes []plancost.Change, checked func() configuredProviders,
) {
	all, ok := a.providersOfFolder(ctx, changes)
	if !ok {
		all = plancost.Providers{}
		for name, p := range checked().byName {
			all[name] = plancost.Provider{Prices: price.FromAPI(p.Prices), MaxInstances: p.MaxInstances}
		}
	}
	for _, line := range all.Describe(ctx, f, changes) {
		a.warn("%s", line)
	}
}

func (a *app) providersOfFolder(ctx context.Context, changes []plancost.Change) (_ plancost.Providers, ok bool) {
	_, isRunning, _ := fleetdir.Current() // connecting has reported an error
	if !isRunning || a.temporal.namesFleet() {
		return nil, false
	}
	return plancost.OfFolder(ctx, a.Types, settings.InForce(), changes)
}

// plannedChanges returns the changes of a dry run.
func plannedChanges(ctx context.Context, f Fleet, entries []manifest.Entry) (changes []plancost.Change) {
	for _, e := range entries {
		changes = append(changes, plancost.Change{Before: currentOrZero(ctx, f, e), After: e})
	}
	return changes
}
