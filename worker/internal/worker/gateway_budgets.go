package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/providers/registry"
)

const (
	// budgetNamesInterval is how soon a budget is reported whose token or provider has been renamed or removed.
	budgetNamesInterval = 2 * time.Second
	// providerCheckInterval is how often a gateway without a providers file reads the workers' provider check.
	providerCheckInterval = 2 * time.Minute
	providerCheckTimeout  = 5 * time.Second
)

// openLedger must follow the steps that read the tokens, the providers and the list.
func (p *process) openLedger(ctx context.Context) error {
	p.ledger = budget.NewLedger(budget.Options{
		Writer: p.gatewayID, InTemporal: !p.cfg.Standalone(), InFile: p.cfg.Gateway.StateDir != "",
		Logger: p.fileLog(), Metrics: p.registry,
	})
	p.onStop(p.background(ctx, "names of budgets", func(ctx context.Context) error {
		watch := &budgetNamesWatch{process: p}
		timing.Every(ctx, budgetNamesInterval, func() { watch.review(ctx) })
		return nil
	}))
	return nil
}

// checkBudgets refuses budgets that could not work.
//
// It checks the name only of a budget that is not in force yet. One that has lost its token or provider since then is
// reported by budgetNamesWatch, and must block neither an edit of another setting nor the restart after a crash.
func (p *process) checkBudgets(budgets []budget.Budget) error {
	if len(budgets) == 0 {
		return nil
	}
	errs := []error{p.cfg.CheckBudgetStorage(budgets)}
	inForce := p.budgetsInForce()
	unmatched := p.unmatchedSubjects(budgets, p.ownProviders())
	for i, b := range budgets {
		isInForce := slices.ContainsFunc(inForce, func(old budget.Budget) bool { return old.Subject == b.Subject })
		if problem := unmatched[b.Subject]; problem != "" && !isInForce {
			errs = append(errs, fmt.Errorf("gateway.budgets: budget %d: %s", i+1, problem))
		}
	}
	return errors.Join(errs...)
}

// budgetsInForce returns those of the gateway or, while it starts, those of a predecessor that has crashed.
func (p *process) budgetsInForce() []budget.Budget {
	if p.gateway.Load() != nil {
		return p.ledger.Budgets()
	}
	s := p.opts.Supervisor
	if s == nil || s.Start.Edited == nil {
		return nil
	}
	applied, _ := p.opts.Sources.Parse(s.Start.Edited) // initialSettings reports an error
	return applied.Gateway.Budgets
}

// budgetNamesWatch reports the budgets in force whose names match nothing.
type budgetNamesWatch struct {
	*process
	reported map[usage.Subject]string

	checked   providerNames // from the workers' latest provider check
	checkedAt time.Time
}

func (w *budgetNamesWatch) review(ctx context.Context) {
	budgets := w.ledger.Budgets()
	var providers providerNames
	if slices.ContainsFunc(budgets, func(b budget.Budget) bool { return b.Provider != "" }) {
		providers = w.currentProviders(ctx)
	}
	unmatched := w.unmatchedSubjects(budgets, providers)
	if maps.Equal(unmatched, w.reported) {
		return
	}
	w.ledger.SetUnmatched(unmatched)
	for s, problem := range unmatched {
		if w.reported[s] == "" {
			w.notify(ctx, slog.LevelError, fmt.Sprintf("gateway.budgets: the budget of %s limits nothing, "+
				"and may stop the next start: %s", s.Provider+s.Token, problem))
		}
	}
	w.reported = unmatched
}

// currentProviders asks Temporal if there is no providers file. The answer can be minutes old, which is good enough for
// a report, but not for refusing a setting.
func (w *budgetNamesWatch) currentProviders(ctx context.Context) providerNames {
	if own := w.ownProviders(); own.known || !w.up.Load() {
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
func (p *process) unmatchedSubjects(budgets []budget.Budget, providers providerNames) map[usage.Subject]string {
	names := budget.Names{Providers: providers.names, KnowsProviders: providers.known, HasList: p.cfg.Gateway.HasList()}
	if p.tokens != nil {
		names.HasToken = func(name string) bool { return p.tokens.Named(name) != nil }
	}
	return names.Unmatched(budgets)
}

// checkBudgetsOf returns the error with which a gateway would refuse to start because of cfg's budgets.
func checkBudgetsOf(ctx context.Context, cfg config.Config) error {
	if !cfg.HasRole(config.RoleGateway) || len(cfg.Gateway.Budgets) == 0 {
		return nil
	}
	p := &process{cfg: cfg, log: slog.New(slog.DiscardHandler)}
	if err := p.readTokens(ctx); err != nil {
		return err
	}
	return p.checkBudgets(cfg.Gateway.Budgets)
}

// providerNames are the providers of the fleet.
type providerNames struct {
	names []string
	known bool
}

// ownProviders returns what the providers file has. A gateway need not have one.
func (p *process) ownProviders() providerNames {
	switch {
	case p.cfg.Standalone():
		return providerNames{known: true}
	case p.providers != nil:
		names := p.providers.Names()
		return providerNames{names: names, known: len(names) > 0 || p.providers.Status().Fault == ""}
	case p.cfg.ProvidersFile == "":
		return providerNames{}
	}
	entries, err := registry.LoadFile(p.cfg.ProvidersFile) // the gateway role builds no providers
	providers := providerNames{known: err == nil}
	for _, e := range entries {
		providers.names = append(providers.names, e.Name)
	}
	return providers
}
