package schedules

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// Values of ExecutionStatus in Visibility queries.
const (
	statusCompleted = "Completed"
	statusFailed    = "Failed"
)

// StartSuffix ends the ID of a run at the start of a fleet folder, so that it never conflicts with a user's.
const StartSuffix = "/up"

// LastResult decodes the result of the latest successful scheduled run and returns its close
// time. A manual provider check counts too, so that it shows the effect of a fix. Errors: ErrNoRun,
// ErrUnavailable.
func (m *Manager) LastResult(ctx context.Context, schedule string, result any) (time.Time, error) {
	runs := scheduledRuns(schedule)
	if schedule == providercheck.Schedule {
		runs = fmt.Sprintf("(%s OR WorkflowId = '%s' OR WorkflowId = '%s')",
			runs, schedule+manualSuffix, schedule+StartSuffix+manualSuffix)
	}
	info, err := m.latest(ctx, runs, statusCompleted)
	if err != nil {
		return time.Time{}, err
	}
	if info == nil {
		return time.Time{}, fmt.Errorf("schedule %s: %w", schedule, fleeterr.ErrNoRun)
	}
	run := m.temporal.GetWorkflow(ctx, info.GetExecution().GetWorkflowId(), info.GetExecution().GetRunId())
	return info.GetCloseTime().AsTime(), temporalerr.Translate(run.Get(ctx, result))
}

// lastSuccess returns the close time of the latest successful scheduled run, or zero. Manual
// runs do not count, because they may be dry runs.
func (m *Manager) lastSuccess(ctx context.Context, schedule string) (time.Time, error) {
	info, err := m.lastRun(ctx, schedule, statusCompleted)
	if info == nil {
		return time.Time{}, err
	}
	return info.GetCloseTime().AsTime(), nil
}

// lastRun returns the latest scheduled run with a status, or nil if none is retained.
func (m *Manager) lastRun(ctx context.Context, schedule, status string) (*workflow.WorkflowExecutionInfo, error) {
	return m.latest(ctx, scheduledRuns(schedule), status)
}

// manualSuffix follows the schedule's ID in the ID of a manual run.
const manualSuffix = "/by-hand"

// scheduledRuns returns a Visibility condition.
func scheduledRuns(schedule string) string {
	return fmt.Sprintf("WorkflowId STARTS_WITH '%s-'", schedule)
}

func (m *Manager) latest(ctx context.Context, runs, status string) (*workflow.WorkflowExecutionInfo, error) {
	page, err := m.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		// Another application's workflow may have a similar ID.
		Query:    fmt.Sprintf("%s AND %s AND ExecutionStatus = '%s'", runs, visibility.OnQueue(m.taskQueue), status),
		PageSize: 1,
	})
	if err != nil || len(page.GetExecutions()) == 0 {
		return nil, temporalerr.Translate(err)
	}
	return page.GetExecutions()[0], nil
}

// LastChecks returns the time and per-provider results of the latest provider check.
// Errors: *FirstRunError, ErrNoRun, ErrNoSchedule, ErrUnavailable.
func (m *Manager) LastChecks(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error) {
	var round providercheck.Result
	_, err := m.LastResult(ctx, providercheck.Schedule, &round)
	if errors.Is(err, fleeterr.ErrNoRun) {
		var state State
		errNoRun := err
		if state, err = m.ScheduleState(ctx, providercheck.Schedule); err == nil {
			err = firstRun(state, time.Now(), errNoRun)
		}
	}
	if err != nil {
		return time.Time{}, nil, err
	}
	return round.At, ChecksOf(round), nil
}

// ChecksOf returns the results of a provider check by provider.
func ChecksOf(round providercheck.Result) map[string]v1.ProviderCheck {
	checks := map[string]v1.ProviderCheck{}
	for _, h := range round.Providers {
		check := v1.ProviderCheck{
			Supported: h.Supported, CheckedAt: round.At, Unlisted: h.Unlisted, Prices: h.Prices,
			Type: h.Type, MaxInstances: h.MaxInstances, BillingIncrement: h.BillingIncrement,
		}
		for _, t := range h.Targets {
			check.Targets = append(check.Targets, v1.ProviderTarget{
				Target: t.Target, Ready: t.Ready, Reason: t.Reason, Message: t.Message, Details: t.Details,
			})
		}
		checks[h.Provider] = check
	}
	return checks
}

// firstRunGrace is how long the first run may take before it is overdue.
const firstRunGrace = time.Minute

// firstRun returns a *FirstRunError if the first run is not overdue, and errNoRun otherwise.
func firstRun(s State, now time.Time, errNoRun error) error {
	at := s.LastRun
	if at.IsZero() {
		at = s.NextRun
	}
	overdue := !now.Before(at.Add(firstRunGrace))
	missedStart := s.LastRun.IsZero() && now.After(at)
	if s.Paused || s.Runs > 1 || overdue || missedStart {
		return errNoRun
	}
	return &fleeterr.FirstRunError{Schedule: s.ID, At: at}
}

// LastFailure returns the close time and error of a schedule's latest failed run, or the zero
// time if Temporal retains none. Errors: ErrUnavailable.
func (m *Manager) LastFailure(ctx context.Context, schedule string) (at time.Time, failure, _ error) {
	info, err := m.lastRun(ctx, schedule, statusFailed)
	if info == nil {
		return at, nil, err
	}
	run := m.temporal.GetWorkflow(ctx, info.GetExecution().GetWorkflowId(), info.GetExecution().GetRunId())
	return info.GetCloseTime().AsTime(), run.Get(ctx, nil), nil
}
