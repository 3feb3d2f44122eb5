// Package adoption implements the workflow that recovers proxies after their workflows are lost.
// It rebuilds each proxy from the marks on its instance.
package adoption

import (
	"fmt"
	"slices"
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "Adoption"
	// WorkflowID is the prefix of a run's ID. Runs are started manually, one at a time.
	WorkflowID = "adoption"
)

// Within is the timeout of one run.
const Within = 40 * time.Minute

const (
	// Instances that are not adopted in time are left for the next run.
	adoptAttemptTimeout = 15 * time.Minute
	adoptTotalTimeout   = 16 * time.Minute

	listAttemptTimeout = 3 * time.Minute
	listTotalTimeout   = 5 * time.Minute
)

// Input is the workflow's input. Plan selects a dry run.
type Input struct {
	Providers []string `json:"providers,omitempty"` // defaults to all
	Plan      bool     `json:"plan,omitempty"`
	// Orphans also adopts instances that garbage collection would delete.
	Orphans bool `json:"orphans,omitempty"`
}

// Result has one entry per provider, sorted by name.
type Result struct {
	Providers []Provider `json:"providers"`
}

// Provider holds one provider's report, or the error that prevented adoption.
type Provider struct {
	adoptionact.AdoptReport
	Fault *providererr.Fault `json:"fault,omitempty"`
}

var (
	acts   *adoptionact.Activities // nil: only the method names are used
	gcActs *gcact.Activities
)

// Run first lists all providers to find conflicts between them, then adopts on each
// concurrently. A provider that fails does not block the others.
func Run(ctx workflow.Context, in Input) (Result, error) {
	names := in.Providers
	if len(names) == 0 {
		ctx := activities.WithBackground(ctx, "list providers", time.Minute, time.Minute)
		if err := workflow.ExecuteActivity(ctx, gcActs.ProviderNames).Get(ctx, &names); err != nil {
			return Result{}, err
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	r := Result{Providers: make([]Provider, len(names))}
	contested := r.findConflicts(ctx, names)
	r.adopt(ctx, in, contested)
	r.truncate()
	workflow.SetCurrentDetails(ctx, r.Markdown())
	return r, nil
}

// findConflicts returns the claim keys that more than one provider lists.
func (r *Result) findConflicts(ctx workflow.Context, names []string) (contested []string) {
	keysByProvider, futures := make([][]string, len(names)), make([]workflow.Future, len(names))
	for i, name := range names {
		r.Providers[i].Provider = name
		futures[i] = requestPage(ctx, name, "")
	}
	for i := range futures {
		keys, err := collectPages(ctx, names[i], futures[i])
		r.Providers[i].setError(err)
		keysByProvider[i] = keys
	}
	contested = sharedKeys(keysByProvider)
	if len(contested) > adoptionact.PageSize {
		markPages(ctx)
		r.failAll(fmt.Sprintf("%d owners and UIDs are listed by more than one provider; "+
			"check whether two providers use the same backend", len(contested)))
		return nil
	}
	return contested
}

func requestPage(ctx workflow.Context, provider, after string) workflow.Future {
	ctx = activities.WithBackground(ctx, "list instances of "+provider, listAttemptTimeout, listTotalTimeout)
	return workflow.ExecuteActivity(ctx, acts.RollCall, provider, after)
}

// markPages records the marker without which a released worker would replay this run as one of a single page.
func markPages(ctx workflow.Context) { workflow.GetVersion(ctx, "pages", 1, 1) }

// collectPages returns the keys of all pages, given the future of the first.
func collectPages(ctx workflow.Context, provider string, future workflow.Future) (keys []string, err error) {
	for after := ""; ; future = requestPage(ctx, provider, after) {
		var page []string
		if err := future.Get(ctx, &page); err != nil {
			return nil, err
		}
		keys = append(keys, page...)
		if len(page) < adoptionact.PageSize {
			return keys, nil
		}
		markPages(ctx)
		after = page[len(page)-1]
	}
}

// sharedKeys returns the sorted keys that occur under more than one provider.
func sharedKeys(keysByProvider [][]string) (contested []string) {
	var all []string
	for _, keys := range keysByProvider {
		slices.Sort(keys)
		all = append(all, slices.Compact(keys)...)
	}
	slices.Sort(all)
	for i := 1; i < len(all); i++ {
		if all[i] == all[i-1] {
			contested = append(contested, all[i])
		}
	}
	return slices.Compact(contested)
}

// adopt runs AdoptInstances on the providers that could be listed.
func (r *Result) adopt(ctx workflow.Context, in Input, contested []string) {
	futures := make([]workflow.Future, len(r.Providers))
	for i, p := range r.Providers {
		if p.Fault != nil {
			continue
		}
		ctx := activities.WithBackground(ctx, "adopt on "+p.Provider, adoptAttemptTimeout, adoptTotalTimeout)
		futures[i] = workflow.ExecuteActivity(ctx, acts.AdoptInstances, adoptionact.Input{
			Provider: p.Provider, Plan: in.Plan, Orphans: in.Orphans, Contested: contested,
		})
	}
	for i, f := range futures {
		if f != nil {
			r.Providers[i].setError(f.Get(ctx, &r.Providers[i].AdoptReport))
		}
	}
}

// failAll prevents adoption on every provider.
func (r *Result) failAll(message string) {
	for i := range r.Providers {
		if r.Providers[i].Fault == nil {
			r.Providers[i].Fault = &providererr.Fault{Class: providers.ErrPermanent, Text: message}
		}
	}
}

func (p *Provider) setError(err error) {
	if err == nil {
		return
	}
	fault := providererr.Decode(err)
	p.Fault = &fault
}

// truncate applies one payload budget to all reports.
func (r *Result) truncate() {
	budget := payload.NewBudget()
	for i := range r.Providers {
		p := &r.Providers[i]
		kept := payload.Take(&budget, p.Findings)
		p.Unlisted += len(p.Findings) - len(kept)
		p.Findings = kept
	}
}
