package gatewayrole

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
)

// budgetNames knows the tokens and the providers that a budget can name.
type budgetNames struct {
	cfg       config.Config
	tokens    *access.File     // may be nil
	providers *providerset.Set // may be nil
}

// check refuses budgets that could not work.
//
// It checks the name only of a budget that is not in force yet. One that has lost its token or provider since then is
// reported by budgetWatch, and must block neither an edit of another setting nor the next start.
func (n budgetNames) check(budgets []budget.Budget, inForce []usage.Subject) error {
	if len(budgets) == 0 {
		return nil
	}
	errs := []error{n.cfg.CheckBudgetStorage(budgets)}
	unmatched := n.unmatchedSubjects(budgets, n.ownProviders())
	for i, b := range budgets {
		isInForce := slices.Contains(inForce, b.Subject)
		if b.Token != "" && n.tokens == nil {
			isInForce = false // the token's clients would now be served without a login, and without their budget
		}
		if problem := unmatched[b.Subject]; problem != "" && !isInForce {
			errs = append(errs, fmt.Errorf("gateway.budgets: budget %d: %s", i+1, problem))
		}
	}
	return errors.Join(errs...)
}

// unmatchedSubjects returns the problem of each subject whose name matches nothing.
func (n budgetNames) unmatchedSubjects(budgets []budget.Budget, providers providerNames) map[usage.Subject]string {
	names := budget.Names{Providers: providers.names, KnowsProviders: providers.known, HasList: n.cfg.Gateway.HasList()}
	if n.tokens != nil {
		names.HasToken = func(name string) bool { return n.tokens.Named(name) != nil }
	}
	return names.Unmatched(budgets)
}

// CheckBudgets returns the error with which a gateway would refuse to start because of cfg's budgets.
func CheckBudgets(cfg config.Config) (err error) {
	if !cfg.HasRole(config.RoleGateway) || len(cfg.Gateway.Budgets) == 0 {
		return nil
	}
	names := budgetNames{cfg: cfg}
	if cfg.API.TokensFile != "" {
		names.tokens, err = access.Open(cfg.API.TokensFile, nil, nil)
		if err != nil {
			return err
		}
	}
	memory, _ := reload.LoadMemory(followed.MemoryFile(cfg, supervision.Start{})) // without it, every budget is new
	return names.check(cfg.Gateway.Budgets, slices.Collect(maps.Keys(holdersIn(memory))))
}

// providerNames are the providers of the fleet.
type providerNames struct {
	names []string
	known bool
}

// ownProviders returns what the providers file has. A gateway need not have one.
func (n budgetNames) ownProviders() providerNames {
	switch {
	case n.cfg.Standalone():
		return providerNames{known: true}
	case n.providers != nil:
		names := n.providers.Names()
		return providerNames{names: names, known: len(names) > 0 || n.providers.Status().Fault == ""}
	case n.cfg.ProvidersFile == "":
		return providerNames{}
	}
	entries, err := registry.LoadFile(n.cfg.ProvidersFile) // the gateway role builds no providers
	providers := providerNames{known: err == nil}
	for _, e := range entries {
		providers.names = append(providers.names, e.Name)
	}
	return providers
}

func subjectsOf(budgets []budget.Budget) (subjects []usage.Subject) {
	for _, b := range budgets {
		subjects = append(subjects, b.Subject)
	}
	return subjects
}
