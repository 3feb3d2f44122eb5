package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// catchUpWindow limits how late a missed run may start. The server's default is a year.
const catchUpWindow = 10 * time.Minute

// overlapPolicy lets a slow run finish; a concurrent one would repeat its work.
const overlapPolicy = enums.SCHEDULE_OVERLAP_POLICY_SKIP

// jitterDivisor spreads starts over a tenth of the interval.
const jitterDivisor = 10

// Schedule describes a periodic workflow.
type Schedule struct {
	ID       string // also the prefix of its workflow IDs
	Workflow string // workflow type
	Every    time.Duration
	Summary  string
	Within   time.Duration // execution timeout of one run
	// Input is the optional workflow argument. A change to Input alone does not update an
	// existing schedule.
	Input any
}

// State is the status of a schedule in Temporal.
type ScheduleState struct {
	ID      string        `json:"id"`
	Every   time.Duration `json:"every"`
	Paused  bool          `json:"paused"`
	Note    string        `json:"note,omitempty"`
	LastRun time.Time     `json:"lastRun,omitzero"` // start of the latest run
	NextRun time.Time     `json:"nextRun,omitzero"`
	// LastSuccess is the close time of the latest successful run, if one is retained.
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	Made        time.Time `json:"-"` // creation time
	Runs        int       `json:"-"` // total number of runs started
}

// EnsureSchedules creates or updates schedules. The last caller wins, and a paused schedule
// stays paused. An error includes the equivalent CLI command.
func (c *Client) EnsureSchedules(ctx context.Context, desired ...Schedule) error {
	for _, s := range desired {
		if verb, err := c.ensureSchedule(ctx, s); err != nil {
			return fmt.Errorf("schedule %s: %w; run: temporal schedule %s", s.ID, Translate(err), c.cliArgs(verb, s))
		}
	}
	return nil
}

// ensureSchedule returns the verb that failed, "create" or "update", with its error.
func (c *Client) ensureSchedule(ctx context.Context, s Schedule) (verb string, _ error) {
	_, createErr := c.temporal.ScheduleClient().Create(ctx, client.ScheduleOptions{
		ID: s.ID, Spec: s.spec(), Action: c.action(s), Overlap: overlapPolicy, CatchupWindow: catchUpWindow,
	})
	if createErr == nil {
		return "", nil
	}
	h := c.temporal.ScheduleClient().GetHandle(ctx, s.ID)
	existing, err := h.Describe(ctx)
	switch {
	case err != nil && !errors.Is(createErr, temporal.ErrScheduleAlreadyRunning):
		return "create", createErr
	case err != nil:
		return "update", err
	case c.upToDate(s, existing.Schedule):
		return "", nil // even if this client may not create schedules
	}
	change := func(in client.ScheduleUpdateInput) (*client.ScheduleUpdate, error) {
		spec, actual := s.spec(), in.Description.Schedule
		actual.Spec, actual.Action = &spec, c.action(s)
		actual.Policy = &client.SchedulePolicies{Overlap: overlapPolicy, CatchupWindow: catchUpWindow}
		return &client.ScheduleUpdate{Schedule: &actual}, nil // preserves the paused state
	}
	return "update", h.Update(ctx, client.ScheduleUpdateOptions{DoUpdate: change})
}

// cliArgs returns the arguments of "temporal schedule" that apply s.
func (c *Client) cliArgs(verb string, s Schedule) string {
	return fmt.Sprintf("%s --schedule-id %s --interval %s --jitter %s --overlap-policy Skip --catchup-window %s "+
		"--workflow-id %s --type %s --task-queue %s --execution-timeout %s",
		verb, s.ID, s.Every, s.Every/jitterDivisor, catchUpWindow, s.ID, s.Workflow, c.taskQueue, s.Within)
}

func (c *Client) upToDate(s Schedule, actual client.Schedule) bool {
	action, ok := actual.Action.(*client.ScheduleWorkflowAction)
	return ok && action.Workflow == s.Workflow && action.TaskQueue == c.taskQueue && action.ID == s.ID &&
		action.WorkflowExecutionTimeout == s.Within && actual.Spec != nil && s.matchesSpec(actual.Spec) &&
		actual.Policy != nil && actual.Policy.Overlap == overlapPolicy && actual.Policy.CatchupWindow == catchUpWindow
}

func (s Schedule) matchesSpec(actual *client.ScheduleSpec) bool {
	want := s.spec()
	return slices.Equal(actual.Intervals, want.Intervals) && actual.Jitter == want.Jitter && len(actual.Calendars) == 0
}

func (s Schedule) spec() client.ScheduleSpec {
	return client.ScheduleSpec{
		Intervals: []client.ScheduleIntervalSpec{{Every: s.Every}}, Jitter: s.Every / jitterDivisor,
	}
}

func (c *Client) action(s Schedule) *client.ScheduleWorkflowAction {
	action := &client.ScheduleWorkflowAction{
		ID: s.ID, Workflow: s.Workflow, TaskQueue: c.taskQueue,
		WorkflowExecutionTimeout: s.Within, StaticSummary: s.Summary,
	}
	if s.Input != nil {
		action.Args = []any{s.Input}
	}
	return action
}

// PauseSchedule pauses a schedule. Errors: ErrNoSchedule, ErrUnavailable.
func (c *Client) PauseSchedule(ctx context.Context, schedule, note string) error {
	err := c.temporal.ScheduleClient().GetHandle(ctx, schedule).Pause(ctx, client.SchedulePauseOptions{Note: note})
	return translateSchedule(err)
}

// ResumeSchedule unpauses a schedule. Errors: ErrNoSchedule, ErrUnavailable.
func (c *Client) ResumeSchedule(ctx context.Context, schedule, note string) error {
	err := c.temporal.ScheduleClient().GetHandle(ctx, schedule).Unpause(ctx, client.ScheduleUnpauseOptions{Note: note})
	return translateSchedule(err)
}

func translateSchedule(err error) error {
	if HasType[*serviceerror.NotFound](err) {
		return ErrNoSchedule
	}
	return Translate(err)
}

// ScheduleState returns a schedule's status. Errors: ErrNoSchedule, ErrUnavailable.
func (c *Client) ScheduleState(ctx context.Context, schedule string) (ScheduleState, error) {
	d, err := c.temporal.ScheduleClient().GetHandle(ctx, schedule).Describe(ctx)
	if err != nil {
		return ScheduleState{}, translateSchedule(err)
	}
	state := ScheduleState{
		ID: schedule, Paused: d.Schedule.State.Paused, Note: d.Schedule.State.Note, Made: d.Info.CreatedAt,
		Runs: d.Info.NumActions,
	}
	if len(d.Schedule.Spec.Intervals) > 0 {
		state.Every = d.Schedule.Spec.Intervals[0].Every
	}
	if n := len(d.Info.RecentActions); n > 0 {
		state.LastRun = d.Info.RecentActions[n-1].ActualTime
	}
	if len(d.Info.NextActionTimes) > 0 {
		state.NextRun = d.Info.NextActionTimes[0]
	}
	state.LastSuccess, err = c.lastSuccess(ctx, schedule)
	return state, err
}

// RunSweep runs a schedule's workflow now and decodes its result, which a failed run may carry
// in its error details. Only one manual run is allowed at a time; a scheduled run may overlap
// it. Errors: *ConflictError, ErrUnavailable, or the run's *temporal.ApplicationError.
func (c *Client) RunSweep(ctx context.Context, s Schedule, input, result any) error {
	run, err := c.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: s.ID + "/by-hand", TaskQueue: c.taskQueue, WorkflowExecutionTimeout: s.Within,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_FAIL, StaticSummary: s.Summary + " (manual run)",
		// Otherwise the SDK returns the result of the other run, which may be a dry run.
		WorkflowExecutionErrorWhenAlreadyStarted: true,
	}, s.Workflow, input)
	if HasType[*serviceerror.WorkflowExecutionAlreadyStarted](err) {
		return &ConflictError{Field: "sweep", Value: s.ID, Problem: "already has a manual run in progress; wait for it to finish"}
	}
	if err != nil {
		return Translate(err)
	}
	err = run.Get(ctx, result)
	if app, ok := errors.AsType[*temporal.ApplicationError](err); ok && app.HasDetails() {
		return errors.Join(app, app.Details(result))
	}
	return Translate(err)
}

// lastSuccess returns the close time of the latest successful scheduled run, or zero. Manual
// runs do not count, because they may be dry runs.
func (c *Client) lastSuccess(ctx context.Context, schedule string) (time.Time, error) {
	info, err := c.lastRun(ctx, schedule, statusCompleted)
	if info == nil {
		return time.Time{}, err
	}
	return info.GetCloseTime().AsTime(), nil
}

// Values of ExecutionStatus in Visibility queries.
const (
	statusCompleted = "Completed"
	statusFailed    = "Failed"
)

// lastRun returns the latest scheduled run with a status, or nil if none is retained.
func (c *Client) lastRun(ctx context.Context, schedule, status string) (*workflow.WorkflowExecutionInfo, error) {
	page, err := c.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query: fmt.Sprintf("WorkflowId STARTS_WITH '%s-' AND ExecutionStatus = '%s'", schedule, status), PageSize: 1,
	})
	if err != nil || len(page.GetExecutions()) == 0 {
		return nil, Translate(err)
	}
	return page.GetExecutions()[0], nil
}

// OrphanGC returns the schedule that deletes orphaned instances.
func OrphanGC() Schedule {
	return Schedule{
		ID: gc.Schedule, Workflow: gc.WorkflowType, Every: gc.Interval, Within: gc.Within,
		Summary: "delete orphaned instances",
	}
}

// DriftSweep returns the schedule that detects drift.
func DriftSweep() Schedule {
	return Schedule{
		ID: drift.Schedule, Workflow: drift.WorkflowType, Every: drift.Interval, Within: drift.Within,
		Summary: "detect drift between proxies and their instances",
	}
}

// ProviderCheck returns the schedule that checks each provider's backend.
func ProviderCheck() Schedule {
	return Schedule{
		ID: providercheck.Schedule, Workflow: providercheck.WorkflowType, Every: providercheck.Interval,
		Within: providercheck.Within, Summary: "check that each provider's backend is usable",
	}
}

// LastResult decodes the result of the latest successful scheduled run and returns its close
// time. Errors: ErrNoRun, ErrUnavailable.
func (c *Client) LastResult(ctx context.Context, schedule string, result any) (time.Time, error) {
	info, err := c.lastRun(ctx, schedule, statusCompleted)
	if err != nil {
		return time.Time{}, err
	}
	if info == nil {
		return time.Time{}, fmt.Errorf("schedule %s: %w", schedule, ErrNoRun)
	}
	run := c.temporal.GetWorkflow(ctx, info.GetExecution().GetWorkflowId(), info.GetExecution().GetRunId())
	return info.GetCloseTime().AsTime(), Translate(run.Get(ctx, result))
}

// firstRunGrace is how long the first run may take before it is overdue.
const firstRunGrace = time.Minute

// firstRun returns a *FirstRunError if the first run is not overdue, and errNoRun otherwise.
func firstRun(s ScheduleState, now time.Time, errNoRun error) error {
	at := s.LastRun
	if at.IsZero() {
		at = s.NextRun
	}
	if s.Paused || s.Runs > 1 || !now.Before(at.Add(firstRunGrace)) || s.LastRun.IsZero() && now.After(at) {
		return errNoRun
	}
	return &FirstRunError{Schedule: s.ID, At: at}
}

// HealthRound returns the schedule that probes every serving proxy.
func HealthRound() Schedule {
	return Schedule{
		ID: health.Schedule, Workflow: health.WorkflowType, Every: health.Interval, Within: health.Within,
		Summary: "probe every running proxy",
	}
}

// LastChecks returns the time and per-provider results of the latest provider check.
// Errors: *FirstRunError, ErrNoRun, ErrNoSchedule, ErrUnavailable.
func (c *Client) LastChecks(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error) {
	var round providercheck.Result
	_, err := c.LastResult(ctx, providercheck.Schedule, &round)
	if errors.Is(err, ErrNoRun) {
		var state ScheduleState
		errNoRun := err
		if state, err = c.ScheduleState(ctx, providercheck.Schedule); err == nil {
			err = firstRun(state, time.Now(), errNoRun)
		}
	}
	if err != nil {
		return time.Time{}, nil, err
	}
	checks := map[string]v1.ProviderCheck{}
	for _, h := range round.Providers {
		check := v1.ProviderCheck{Supported: h.Supported, CheckedAt: round.At, Unlisted: h.Unlisted}
		for _, t := range h.Targets {
			check.Targets = append(check.Targets, v1.ProviderTarget{
				Target: t.Target, Ready: t.Ready, Reason: t.Reason, Message: t.Message, Details: t.Details,
			})
		}
		checks[h.Provider] = check
	}
	return round.At, checks, nil
}

// OpenProxyCheck returns the schedule that probes every proxy as an unauthorised client. The
// worker that runs the second prober creates it.
func OpenProxyCheck() Schedule {
	return Schedule{
		ID: openproxy.Schedule, Workflow: openproxy.WorkflowType, Every: openproxy.Interval, Within: openproxy.Within,
		Summary: "check that proxies refuse unauthorised clients",
	}
}
