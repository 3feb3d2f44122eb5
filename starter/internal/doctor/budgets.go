package doctor

import (
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/tokens"
)

// checkBudgets finds the names in gateway.budgets that match no token and no provider. Other checks report
// a file that cannot be read.
func (d *Doctor) checkBudgets() {
	budgets := d.config.Gateway.Budgets
	if len(budgets) == 0 {
		return
	}
	entries, err := registry.LoadFile(d.config.ProvidersFile)
	names := budget.Names{KnowsProviders: err == nil, HasList: d.config.Gateway.HasList()}
	for _, e := range entries {
		names.Providers = append(names.Providers, e.Name)
	}
	if path := d.config.API.TokensFile; path != "" {
		listed, err := tokens.List(path)
		names.HasToken = func(name string) bool {
			return err != nil || slices.ContainsFunc(listed, func(e tokens.Entry) bool { return e.Name == name })
		}
	}
	unmatched := names.Unmatched(budgets)
	for i, b := range budgets {
		if problem, fix := plaintext.SplitFix(unmatched[b.Subject]); problem != "" {
			d.add("", failed("settings", fmt.Sprintf("gateway.budgets: budget %d: %s", i+1, problem), fix))
		}
	}
}
