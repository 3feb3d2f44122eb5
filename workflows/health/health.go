// Package health implements the health round workflow. It probes the running proxies in batches,
// and replaces those that have been unhealthy for longer than their spec allows.
package health

import (
	"slices"
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/providererr"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "HealthRound"
	// Schedule is the schedule's ID and the prefix of its workflow IDs.
	Schedule = "health-round"
)

const (
	// Interval is the default time between runs.
	Interval = time.Minute
	// Within is the timeout of one run.
	Within = 3 * time.Minute

	pagesTimeout        = time.Minute
	batchAttemptTimeout = 90 * time.Second
	batchTotalTimeout   = 2 * time.Minute
	shortTimeout        = 30 * time.Second

	// maxCandidates limits the failing proxies passed to ReplaceFailing. Some may be gone or may
	// reject the request.
	maxCandidates = 20

	maxChanges = 200
)

// Input is empty: every running proxy is probed.
type Input struct{}

// Result summarises a round.
type Result struct {
	Probed        int                 `json:"probed"`
	Providers     []Provider          `json:"providers,omitempty"` // sorted by name
	Reasons       map[string]int      `json:"reasons,omitempty"`
	Changed       []healthact.Change  `json:"changed,omitempty"`
	Unlisted      int                 `json:"unlisted,omitempty"` // entries dropped from Changed
	FailedSignals int                 `json:"untold,omitempty"`   // failed signals
	Faults        []providererr.Fault `json:"faults,omitempty"`   // failed batches
}

// Provider is one provider's result.
type Provider struct {
	Name    string          `json:"name"`
	Tally   healthact.Tally `json:"tally"`
	Breaker bool            `json:"breaker,omitempty"` // replacements are suspended
	// Failing counts the proxies that are due for replacement.
	Failing  int                `json:"failing,omitempty"`
	Replaced []string           `json:"replaced,omitempty"`
	Fault    *providererr.Fault `json:"fault,omitempty"`
}

var acts *healthact.Activities // nil: only the method names are used

// Run probes every running proxy once, in concurrent batches.
func Run(ctx workflow.Context, _ Input) (Result, error) {
	var pages [][]byte
	pagesCtx := activities.WithBackground(ctx, "plan batches", pagesTimeout, pagesTimeout)
	if err := workflow.ExecuteActivity(pagesCtx, acts.HealthPages).Get(ctx, &pages); err != nil {
		return Result{}, err
	}
	batches := make([]workflow.Future, len(pages))
	for i, cursor := range pages {
		batchCtx := activities.WithBackground(ctx, "probe a batch", batchAttemptTimeout, batchTotalTimeout)
		batches[i] = workflow.ExecuteActivity(batchCtx, acts.ProbeBatch, cursor)
	}
	var reports []healthact.BatchReport
	r := Result{Reasons: map[string]int{}}
	for _, f := range batches {
		var report healthact.BatchReport
		if err := f.Get(ctx, &report); err != nil {
			r.Faults = append(r.Faults, providererr.Decode(err))
			continue
		}
		reports = append(reports, report)
	}
	r.merge(reports)
	for i, p := range r.Providers {
		r.Providers[i] = replace(ctx, p, failingOf(p, reports))
	}
	recordMetrics(ctx, r.Providers)
	workflow.SetCurrentDetails(ctx, r.Markdown())
	return r, nil
}

// replace requests the replacement of failing proxies, unless the breaker is open.
func replace(ctx workflow.Context, p Provider, failing []healthact.Failing) Provider {
	p.Failing = len(failing)
	if len(failing) == 0 || p.Breaker {
		return p
	}
	var out healthact.ReplaceResult
	in := healthact.ReplaceInput{
		Provider: p.Name, Failing: failing[:min(len(failing), maxCandidates)],
		Round: workflow.GetInfo(ctx).WorkflowExecution.RunID,
	}
	actCtx := activities.WithBackground(ctx, "replace unhealthy proxies on "+p.Name, shortTimeout, shortTimeout)
	if err := workflow.ExecuteActivity(actCtx, acts.ReplaceFailing, in).Get(ctx, &out); err != nil {
		fault := providererr.Decode(err)
		p.Fault = &fault
	}
	p.Replaced = out.Accepted
	return p
}

// recordMetrics is best effort: an error does not fail the round.
func recordMetrics(ctx workflow.Context, providers []Provider) {
	summaries := make([]healthact.Summary, len(providers))
	for i, p := range providers {
		summaries[i] = healthact.Summary{
			Provider: p.Name, Tally: p.Tally, Breaker: p.Breaker, Replaced: len(p.Replaced),
		}
	}
	actCtx := activities.WithBackground(ctx, "record metrics", shortTimeout, shortTimeout)
	if err := workflow.ExecuteActivity(actCtx, acts.NoteHealth, summaries).Get(ctx, nil); err != nil {
		workflow.GetLogger(ctx).Warn("failed to record health metrics", "error", err)
	}
}

func (r *Result) merge(reports []healthact.BatchReport) {
	tallies := map[string]healthact.Tally{}
	var names []string
	for _, report := range reports {
		r.Probed += report.Probed
		r.FailedSignals += report.FailedSignals
		r.Unlisted += report.Unlisted
		r.Changed = append(r.Changed, report.Changed...)
		for _, reason := range workflow.DeterministicKeys(report.Reasons) {
			r.Reasons[reason] += report.Reasons[reason]
		}
		for _, name := range workflow.DeterministicKeys(report.Tallies) {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
			tallies[name] = tallies[name].Plus(report.Tallies[name])
		}
	}
	slices.Sort(names)
	for _, name := range names {
		r.Providers = append(r.Providers, Provider{Name: name, Tally: tallies[name], Breaker: tallies[name].BreakerOpen()})
	}
	if excess := len(r.Changed) - maxChanges; excess > 0 {
		r.Changed = r.Changed[:maxChanges]
		r.Unlisted = r.Unlisted + excess
	}
}
