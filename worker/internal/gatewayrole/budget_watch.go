package gatewayrole

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

const (
	budgetsName = "gateway.budgets"
	// budgetNamesInterval is how soon a budget is reported whose token or provider has been renamed or removed.
	budgetNamesInterval = reload.Interval
	// providerCheckInterval is how often a gateway without a providers file reads the workers' provider check.
	providerCheckInterval = 2 * time.Minute
	providerCheckTimeout  = 5 * time.Second
)

// holder is what a budget's name stood for when it last matched. It is stored, so its fields must keep their meaning.
//
// A budget whose name has gone does not stop a start. But the name may only have changed, and the traffic must not
// escape its limit that way. A renamed token is known by its hash. A provider has no such mark, so every provider that
// is new since then is taken for it. Either way, a budget of the new name comes first.
type holder struct {
	Subject   usage.Subject `json:"subject"`
	Hash      string        `json:"hash,omitempty"`      // of a token
	Providers []string      `json:"providers,omitempty"` // all that there were, for a provider
}

// newNames returns the subjects that may be h under another name. hashes is by the name of the token.
func (h holder) newNames(hashes map[string]string, providers []string) (found []usage.Subject) {
	for name, hash := range hashes {
		if hash == h.Hash {
			found = append(found, usage.Subject{Token: name})
		}
	}
	wasProvider := slices.Contains(h.Providers, h.Subject.Provider)
	for _, name := range providers {
		if wasProvider && !slices.Contains(h.Providers, name) {
			found = append(found, usage.Subject{Provider: name})
		}
	}
	return found
}

// budgetWatch follows the tokens and the providers that the budgets in force name.
type budgetWatch struct {
	names  budgetNames
	ledger *budget.Ledger
	life   *lifecycle.Process
	fleet  *fleet.Client // nil without Temporal

	holders  map[usage.Subject]holder
	reported map[usage.Subject]string
	kept     atomic.Pointer[reload.Texts] // the holders, each as JSON

	checked   providerNames // from the workers' latest provider check
	checkedAt time.Time
}

// newBudgetWatch returns a watch whose first review must precede State.
func newBudgetWatch(names budgetNames, ledger *budget.Ledger, deps Deps) *budgetWatch {
	return &budgetWatch{
		names: names, ledger: ledger, life: deps.Life, fleet: deps.Fleet, holders: holdersIn(deps.Files.Previous()),
	}
}

func holdersIn(memory reload.Memory) map[usage.Subject]holder {
	holders := map[usage.Subject]holder{}
	record, _ := memory.Find(budgetsName)
	for _, text := range record.Kept {
		var h holder
		if err := json.Unmarshal(text, &h); err == nil {
			holders[h.Subject] = h
		}
	}
	return holders
}

// checkAtStart checks the budgets that were not in force in the previous process.
func (w *budgetWatch) checkAtStart(budgets []budget.Budget) error {
	if w.life.Instructions().Edited != nil { // they all were, even if that could not be saved
		return w.names.check(budgets, subjectsOf(budgets))
	}
	return w.names.check(budgets, slices.Collect(maps.Keys(w.holders)))
}

// State implements reload.File, so that the holders are remembered. The ledger reports their problems.
func (w *budgetWatch) State() reload.State {
	return reload.State{Name: budgetsName, Record: reload.Record{Kept: *w.kept.Load()}}
}

func (w *budgetWatch) run(ctx context.Context) {
	timing.Every(ctx, budgetNamesInterval, func() { w.review(ctx) })
}

func (w *budgetWatch) review(ctx context.Context) {
	budgets := w.ledger.Budgets()
	subjects := subjectsOf(budgets)
	var providers providerNames
	if slices.ContainsFunc(subjects, func(s usage.Subject) bool { return s.Provider != "" }) {
		providers = w.currentProviders(ctx)
	}
	var hashes map[string]string
	if slices.ContainsFunc(subjects, func(s usage.Subject) bool { return s.Token != "" }) {
		hashes = w.names.tokens.Hashes()
	}
	w.remember(subjects, hashes, providers.names)

	unmatched := w.names.unmatchedSubjects(budgets, providers)
	effects := map[usage.Subject]string{}
	renamed := map[usage.Subject]usage.Subject{}
	for _, s := range subjects {
		if unmatched[s] == "" || effects[s] != "" {
			continue
		}
		var covered []string
		for _, next := range w.holders[s].newNames(hashes, providers.names) {
			if _, isTaken := renamed[next]; !isTaken && !slices.Contains(subjects, next) {
				renamed[next] = s
				covered = append(covered, next.Provider+next.Token)
			}
		}
		effects[s] = "limits nothing: " + unmatched[s]
		if len(covered) > 0 {
			effects[s] = "limits " + strings.Join(covered, " and ") + " instead, because its own name is gone; " +
				"restore the old name, or put the new one in the budget, which then counts from zero"
		}
	}
	w.report(ctx, effects, renamed)
}

// remember updates the holders of the subjects that match, and keeps those of the others.
func (w *budgetWatch) remember(subjects []usage.Subject, hashes map[string]string, providers []string) {
	holders := map[usage.Subject]holder{}
	var kept reload.Texts
	for _, s := range subjects {
		h := w.holders[s]
		h.Subject = s
		h.Hash = cmp.Or(hashes[s.Token], h.Hash)
		if slices.Contains(providers, s.Provider) {
			h.Providers = providers
		}
		holders[s] = h
		text, _ := json.Marshal(h) // it has only strings
		kept = append(kept, text)
	}
	w.holders = holders
	w.kept.Store(&kept)
}

// report passes on what the unmatched budgets now do, if that has changed.
func (w *budgetWatch) report(
	ctx context.Context, effects map[usage.Subject]string, renamed map[usage.Subject]usage.Subject,
) {
	if maps.Equal(effects, w.reported) {
		return
	}
	faults := map[usage.Subject]string{}
	for s, effect := range effects {
		faults[s] = "it " + effect
	}
	w.ledger.SetUnmatched(faults, renamed)
	for s, effect := range effects {
		if effect != w.reported[s] {
			w.life.NotifyProblem(ctx, slog.LevelError, "gateway.budgets: the budget of "+s.Provider+s.Token+" "+effect)
		}
	}
	w.reported = effects
}

// currentProviders asks Temporal if there is no providers file. The answer can be minutes old, which is good enough for
// a report, but not for refusing a setting.
func (w *budgetWatch) currentProviders(ctx context.Context) providerNames {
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
