// Package gc implements the workflow that deletes orphans: resources that no proxy owns.
// Providers are swept independently, so one that hangs or fails does not block the others.
package gc

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providererr"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "OrphanGC"
	// Schedule is the schedule's ID and the prefix of its workflow IDs.
	Schedule = "orphan-gc"
	// ErrRefused is the error type of a run that exceeded the delete limit. Its details hold the
	// Result.
	ErrRefused = "TooManyOrphans"
)

const (
	// Interval is the default time between runs.
	Interval = 10 * time.Minute
	// Within is the timeout of one run.
	Within = 20 * time.Minute
)

// Input is the workflow's input. The options are passed to SweepOrphans; scheduled runs use the
// defaults.
type Input struct {
	Providers []string      `json:"providers,omitempty"` // defaults to all
	Plan      bool          `json:"plan,omitempty"`
	Force     bool          `json:"force,omitempty"`
	Unproven  bool          `json:"includeUnproven,omitempty"`
	MinAge    time.Duration `json:"minAge,omitempty"`
	// Everything also lists the resources that are owned or too new to collect.
	Everything bool `json:"everything,omitempty"`
}

// Result has one entry per provider, sorted by name.
type Result struct {
	Sweeps []Sweep `json:"sweeps"`
}

// Sweep holds one provider's report, or the error that prevented the sweep.
type Sweep struct {
	gcact.SweepReport
	Fault *providererr.Fault `json:"fault,omitempty"`
}

var acts *gcact.Activities // nil: only the method names are used

const (
	// attemptTimeout matches Interval, so that a hung backend does not delay the next run.
	attemptTimeout = 10 * time.Minute
	totalTimeout   = 15 * time.Minute
	namesTimeout   = time.Minute
)

// Run sweeps the providers concurrently. It fails if a sweep is refused, which needs an
// operator.
func Run(ctx workflow.Context, in Input) (Result, error) {
	names := in.Providers
	if len(names) == 0 {
		if err := workflow.ExecuteActivity(withNamesOptions(ctx), acts.ProviderNames).Get(ctx, &names); err != nil {
			return Result{}, err
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	sweeps := make([]workflow.Future, len(names))
	for i, name := range names {
		ctx := activities.WithBackground(ctx, "sweep "+name, attemptTimeout, totalTimeout)
		sweeps[i] = workflow.ExecuteActivity(ctx, acts.SweepOrphans, gcact.Input{
			Provider: name, Plan: in.Plan, Force: in.Force, Unproven: in.Unproven, MinAge: in.MinAge,
			Everything: in.Everything,
		})
	}
	var r Result
	for i, name := range names {
		r.Sweeps = append(r.Sweeps, awaitSweep(ctx, name, sweeps[i]))
	}
	r.truncate()
	workflow.SetCurrentDetails(ctx, r.Markdown())
	return r, r.refusalError(in.Plan)
}

func awaitSweep(ctx workflow.Context, name string, f workflow.Future) Sweep {
	s := Sweep{SweepReport: gcact.SweepReport{Provider: name}}
	if err := f.Get(ctx, &s.SweepReport); err != nil {
		fault := providererr.Decode(err)
		s.Fault = &fault
	}
	return s
}

// truncate applies one payload budget to all reports.
func (r *Result) truncate() {
	budget := payload.NewBudget()
	for i := range r.Sweeps {
		s := &r.Sweeps[i]
		kept := payload.Take(&budget, s.Findings)
		s.Unlisted += len(s.Findings) - len(kept)
		s.Findings = kept
	}
}

// refusalError returns an ErrRefused error if any sweep was refused, except in a dry run.
func (r *Result) refusalError(plan bool) error {
	var errs []error
	for _, s := range r.Sweeps {
		if s.Refused != "" {
			errs = append(errs, fmt.Errorf("%s: %s", s.Provider, s.Refused))
		}
	}
	if plan || len(errs) == 0 {
		return nil
	}
	return temporal.NewNonRetryableApplicationError(errors.Join(errs...).Error(), ErrRefused, nil, *r)
}

func withNamesOptions(ctx workflow.Context) workflow.Context {
	return workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout: namesTimeout, ScheduleToCloseTimeout: namesTimeout, Summary: "list providers",
	})
}
