// Package drift implements the workflow that detects drift between proxies and their instances.
// It sends hints, and each proxy rechecks its instance before it acts. It deletes only the instance of a proxy that has
// ended with its job.
package drift

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "DriftSweep"
	// Schedule is the schedule's ID and the prefix of its workflow IDs.
	Schedule = "drift-sweep"
)

const (
	// Interval is the default time between runs.
	Interval = 2 * time.Minute
	// Within is the timeout of one run.
	Within = 5 * time.Minute

	attemptTimeout = 2 * time.Minute
	totalTimeout   = 3 * time.Minute
)

// Input is the workflow's input. Providers defaults to all, and Plan selects a dry run.
type Input struct {
	Providers []string `json:"providers,omitempty"`
	Plan      bool     `json:"plan,omitempty"`
}

// Result has one entry per provider, sorted by name.
type Result struct {
	Sweeps []Sweep `json:"sweeps"`
}

// Sweep holds one provider's report or error.
type Sweep struct {
	driftact.DriftReport
	Fault *providererr.Fault `json:"fault,omitempty"`
}

var (
	acts   *driftact.Activities // nil: only the method names are used
	gcActs *gcact.Activities
)

// Run sweeps the providers concurrently. One that fails does not block the others.
func Run(ctx workflow.Context, in Input) (Result, error) {
	names := in.Providers
	if len(names) == 0 {
		ctx := activities.WithBackground(ctx, "list providers", attemptTimeout, totalTimeout)
		if err := workflow.ExecuteActivity(ctx, gcActs.ProviderNames).Get(ctx, &names); err != nil {
			return Result{}, err
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	sweeps := make([]workflow.Future, len(names))
	for i, name := range names {
		ctx := activities.WithBackground(ctx, "detect drift on "+name, attemptTimeout, totalTimeout)
		sweeps[i] = workflow.ExecuteActivity(ctx, acts.SweepDrift, driftact.Input{Provider: name, Plan: in.Plan})
	}
	var r Result
	for i, name := range names {
		s := Sweep{DriftReport: driftact.DriftReport{Provider: name}}
		if err := sweeps[i].Get(ctx, &s.DriftReport); err != nil {
			fault := providererr.Decode(err)
			s.Fault = &fault
		}
		r.Sweeps = append(r.Sweeps, s)
	}
	r.truncate()
	workflow.SetCurrentDetails(ctx, r.Markdown())
	return r, nil
}

// truncate applies one payload budget to all reports.
func (r *Result) truncate() {
	budget := payload.NewBudget()
	for i := range r.Sweeps {
		s := &r.Sweeps[i]
		kept := payload.Take(&budget, s.Hints)
		s.Unlisted += len(s.Hints) - len(kept)
		s.Hints = kept
	}
}

// maxShown limits the hints shown in the Temporal UI.
const maxShown = 20

// Markdown renders the result for the Temporal UI.
func (r Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | running | listed | hints | deferred |\n|---|---|---|---|---|\n")
	for _, s := range r.Sweeps {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d |\n", s.Provider, s.Running, s.Listed, s.Hinted, s.Deferred)
	}
	for _, s := range r.Sweeps {
		if s.Fault != nil {
			fmt.Fprintf(&b, "\n- %s was **skipped**: %s", s.Provider, plaintext.CodeSpan(s.Fault.Text))
		}
		if s.EndedWithJobs > 0 {
			fmt.Fprintf(&b, "\n- %s: instances to delete because their job has ended: %d", s.Provider, s.EndedWithJobs)
		}
	}

	left := maxShown
	for _, s := range r.Sweeps {
		shown := s.Hints[:min(left, len(s.Hints))]
		left -= len(shown)
		for _, h := range shown {
			fmt.Fprintf(&b, "\n- %s: %s", h.Proxy, plaintext.CodeSpan(h.ID+" "+h.Reason))
			if h.Deferred != "" {
				fmt.Fprintf(&b, " (deferred: %s)", h.Deferred)
			}
		}
	}
	return b.String()
}
