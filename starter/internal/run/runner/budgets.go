package runner

import (
	"cmp"
	"errors"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// checkBudgets fails if the saved usage shows that the gateway would refuse every request of the run. The gateway says
// so itself, but by then a fleet that the run has started is creating instances. Whatever this cannot read, it leaves
// to the gateway.
func (r *run) checkBudgets(state *statedir.Dir) error {
	gateway := r.settings.Gateway
	if _, running := isRunning(); running || len(gateway.Budgets) == 0 {
		return nil
	}
	ledger := budget.ReadLedger(gateway.Budgets, state.UsageDirs(gateway.StateDir))
	if refusal := ledger.Refusal(usage.Subject{Token: r.Token}); refusal != nil {
		return errors.New(refusal.Details)
	}

	var spent error
	for _, provider := range r.possibleProviders(state) {
		refusal := ledger.Refusal(usage.Subject{Provider: provider})
		if refusal == nil {
			return nil
		}
		spent = cmp.Or(spent, errors.New(refusal.Details))
	}
	return spent
}

// possibleProviders returns the providers whose exits the run could use, or nil if that is unknown.
func (r *run) possibleProviders(state *statedir.Dir) (names []string) {
	name, _ := username.Parse(r.User) // check has reported the error
	wanted := name.Selector
	if wanted.Provider != "" {
		return []string{wanted.Provider}
	}

	entries, err := settings.LoadPoolFile()
	if err != nil {
		return nil
	}
	names = providersOf(entries, wanted)
	if state.HasFleet() { // it may have Pools that the file lacks
		configured, err := registry.LoadFile(r.settings.ProvidersFile)
		if err != nil {
			return nil
		}
		for _, provider := range configured {
			names = append(names, provider.Name)
		}
	}
	if r.settings.Gateway.HasList() && wanted.Pool == "" {
		names = append(names, v1.ListProvider)
	}
	return slices.Compact(names)
}

func providersOf(entries []manifest.Entry, wanted proxyselector.Selector) (names []string) {
	for _, e := range entries {
		isOtherPool := wanted.Pool != "" && (e.Pool == nil || e.Pool.Metadata.Name != wanted.Pool)
		isOtherNamespace := wanted.Namespace != "" && e.Metadata().Namespace != wanted.Namespace
		if isOtherPool || isOtherNamespace {
			continue
		}
		for _, spec := range e.Specs() {
			names = append(names, spec.Provider)
		}
	}
	return names
}
