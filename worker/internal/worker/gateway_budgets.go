package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// budgetNamesInterval is how soon a budget is reported whose token or provider has been renamed or removed.
const budgetNamesInterval = 2 * time.Second

// openLedger must follow the steps that read the tokens, the providers and the list.
func (p *process) openLedger(ctx context.Context) error {
	p.ledger = budget.NewLedger(budget.Options{
		Writer: p.gatewayID, InTemporal: !p.cfg.Standalone(), InFile: p.cfg.Gateway.StateDir != "",
		Logger: p.fileLog(), Metrics: p.registry,
	})
	p.onStop(p.background(ctx, "names of budgets", func(ctx context.Context) error {
		var reported map[usage.Subject]string
		timing.Every(ctx, budgetNamesInterval, func() { reported = p.reviewBudgetNames(ctx, reported) })
		return nil
	}))
	return nil
}

// checkBudgets refuses budgets that could not work.
//
// It checks the name only of a budget that is not in force yet. One that has lost its token or provider since then is
// reported by reviewBudgetNames, and must block neither an edit of another setting nor the restart after a crash.
func (p *process) checkBudgets(budgets []budget.Budget) error {
	if len(budgets) == 0 {
		return nil
	}
	errs := []error{p.cfg.CheckBudgetStorage(budgets)}
	inForce := p.budgetsInForce()
	unmatched := p.unmatchedSubjects(budgets)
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

// reviewBudgetNames reports the budgets in force whose names match nothing, and returns their problems.
func (p *process) reviewBudgetNames(ctx context.Context, reported map[usage.Subject]string) map[usage.Subject]string {
	unmatched := p.unmatchedSubjects(p.ledger.Budgets())
	if maps.Equal(unmatched, reported) {
		return reported
	}
	p.ledger.SetUnmatched(unmatched)
	for s, problem := range unmatched {
		if reported[s] == "" {
			p.notify(ctx, slog.LevelError, fmt.Sprintf("gateway.budgets: the budget of %s limits nothing now, "+
				"and the next start will refuse it: %s", s.Provider+s.Token, problem))
		}
	}
	return unmatched
}

// unmatchedSubjects returns the problem of each subject whose name matches nothing.
func (p *process) unmatchedSubjects(budgets []budget.Budget) map[usage.Subject]string {
	if len(budgets) == 0 {
		return nil
	}
	providers, known := p.providerNames()
	problems := map[usage.Subject]string{}
	for _, b := range budgets {
		var problem string
		switch {
		case b.Token != "":
			problem = p.tokenProblem(b.Token)
		case known || b.Provider == budget.ListProvider:
			problem = p.providerProblem(b.Provider, providers)
		}
		if problem != "" {
			problems[b.Subject] = problem
		}
	}
	return problems
}

// tokenProblem does not quote an unknown name, because it may be the token itself.
func (p *process) tokenProblem(name string) string {
	switch {
	case p.tokens == nil:
		return "it is for a token, but api.tokensFile is not set; set that, or give the budget a provider instead"
	case p.tokens.Named(name) == nil:
		return "its token is not in api.tokensFile; use the name of an entry there, or remove the budget"
	default:
		return ""
	}
}

func (p *process) providerProblem(name string, providers []string) string {
	if p.upstreams != nil {
		providers = append(slices.Clone(providers), budget.ListProvider)
	}
	switch {
	case slices.Contains(providers, name):
		return ""
	case name == budget.ListProvider:
		return "provider static is the upstream list, and this gateway has none; " +
			"set gateway.upstreamsFile or gateway.upstreamsURL, or remove the budget"
	case len(providers) == 0:
		return fmt.Sprintf("there is no provider %s; add it to the providers file, or remove the budget", document.Quote(name))
	}
	choices := strings.Join(providers, ", ")
	if p.upstreams != nil {
		choices += " (the upstream list)"
	}
	return fmt.Sprintf("there is no provider %s; use one of %s, or remove the budget", document.Quote(name), choices)
}

// providerNames returns the providers of the fleet. known is false for a gateway that has no usable providers file.
func (p *process) providerNames() (names []string, known bool) {
	switch {
	case p.cfg.Standalone():
		return nil, true
	case p.providers != nil:
		names = p.providers.Names()
		return names, len(names) > 0 || p.providers.Status().Fault == ""
	case p.cfg.ProvidersFile == "":
		return nil, false
	}
	entries, err := registry.LoadFile(p.cfg.ProvidersFile) // the gateway role builds no providers
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names, err == nil
}
