package gatewayrole

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
)

const (
	// budgetNamesInterval is how soon a budget is reported whose token or provider has been renamed or removed.
	budgetNamesInterval = 2 * time.Second
	// providerCheckInterval is how often a gateway without a providers file reads the workers' provider check.
	providerCheckInterval = 2 * time.Minute
	providerCheckTimeout  = 5 * time.Second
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
// reported by budgetNamesWatch, and must block neither an edit of another setting nor the restart after a crash.
func (n budgetNames) check(budgets, inForce []budget.Budget) error {
	if len(budgets) == 0 {
		return nil
	}
	errs := []error{n.cfg.CheckBudgetStorage(budgets)}
	unmatched := n.unmatchedSubjects(budgets, n.ownProviders())
	for i, b := range budgets {
		isInForce := slices.ContainsFunc(inForce, func(old budget.Budget) bool { return old.Subject == b.Subject })
		if problem := unmatched[b.Subject]; problem != "" && !isInForce {
			errs = append(errs, fmt.Errorf("gateway.budgets: budget %d: %s", i+1, problem))
		}
	}
	return errors.Join(errs...)
}

// budgetNamesWatch reports the budgets in force whose names match nothing.
type budgetNamesWatch struct {
	names  budgetNames
	ledger *budget.Ledger
	life   *lifecycle.Process
	fleet  *fleet.Client // nil without Temporal

	reported map[usage.Subject]string

	checked   providerNames // from the workers' latest provider check
	checkedAt time.Time
}

func (w *budgetNamesWatch) run(ctx context.Context) {
	timing.Every(ctx, budgetNamesInterval, func() { w.review(ctx) })
}

func (w *budgetNamesWatch) review(ctx context.Context) {
	budgets := w.ledger.Budgets()
	var providers providerNames
	if slices.ContainsFunc(budgets, func(b budget.Budget) bool { return b.Provider != "" }) {
		providers = w.currentProviders(ctx)
	}
	unmatched := w.names.unmatchedSubjects(budgets, providers)
	if maps.Equal(unmatched, w.reported) {
		return
	}
	w.ledger.SetUnmatched(unmatched)
	for s, problem := range unmatched {
		if w.reported[s] == "" {
			w.life.Notify(ctx, slog.LevelError, fmt.Sprintf("gateway.budgets: the budget of %s limits nothing, "+
				"and may stop the next start: %s", s.Provider+s.Token, problem))
		}
	}
	w.reported = unmatched
}

// currentProviders asks Temporal if there is no providers file. The answer can be minutes old, which is good enough for
// a report, but not for refusing a setting.
func (w *budgetNamesWatch) currentProviders(ctx context.Context) providerNames {
	if own := w.names.ownProviders(); own.known || !w.life.IsUp() {
		return own
	}
	if time.Since(w.checkedAt) >= providerCheckInterval {
		w.checkedAt = time.Now()
		ctx, cancel := context.WithTimeout(ctx, providerCheckTimeout)
		defer cancel()
		if _, checks, err := w.fleet.LastChecks(ctx); err == nil {
			w.checked = providerNames{names: slices.Sorted(maps.Keys(checks)), known: len(checks) > 0}
		}
	}
	return w.checked
}

// unmatchedSubjects returns the problem of each subject whose name matches nothing.
func (n budgetNames) unmatchedSubjects(budgets []budget.Budget, providers providerNames) map[usage.Subject]string {
	names := budget.Names{Providers: providers.names, KnowsProviders: providers.known, HasList: n.cfg.Gateway.HasList()}
	if n.tokens != nil {
		names.HasToken = func(name string) bool { return n.tokens.Named(name) != nil }
	}
	return names.Unmatched(budgets)
}

// CheckBudgets returns the error with which a gateway would refuse cfg's budgets if they were new.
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
	return names.check(cfg.Gateway.Budgets, nil)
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
