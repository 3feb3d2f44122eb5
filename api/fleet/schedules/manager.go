package schedules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// catchUpWindow limits how late a missed run may start. The server's default is a year.
const catchUpWindow = 10 * time.Minute

// overlapPolicy lets a slow run finish; a concurrent one would repeat its work.
const overlapPolicy = enums.SCHEDULE_OVERLAP_POLICY_SKIP

// jitterDivisor spreads starts over a tenth of the interval.
const jitterDivisor = 10

// State is the status of a schedule in Temporal.
type State struct {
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

// Manager operates on the schedules of one Temporal namespace.
type Manager struct {
	temporal  client.Client
	taskQueue string
}

// NewManager returns a Manager that starts workflows on taskQueue.
func NewManager(c client.Client, taskQueue string) *Manager {
	return &Manager{temporal: c, taskQueue: taskQueue}
}

// EnsureSchedules creates or updates schedules. The last caller wins, and a paused schedule
// stays paused. The error is that of the first schedule that failed, with the equivalent CLI command.
//
// The schedules are handled concurrently. Each takes two or three calls, and an overloaded server needs
// seconds for each. In sequence they would outlast the caller's timeout at every attempt, and keep a
// restarted worker from starting for as long as the load lasts.
func (m *Manager) EnsureSchedules(ctx context.Context, desired ...Schedule) error {
	errs := make([]error, len(desired))
	var wg sync.WaitGroup
	for i, s := range desired {
		wg.Go(func() {
			verb, err := m.ensureSchedule(ctx, s)
			switch {
			case errors.Is(err, errForeign):
				errs[i] = fmt.Errorf("schedule %s: %w; give that schedule another ID, or this fleet another Temporal namespace",
					s.ID, err)
			case err != nil:
				errs[i] = fmt.Errorf("schedule %s: %w; with this fleet's --address and --namespace, run: temporal schedule %s",
					s.ID, temporalerr.Translate(err), m.cliArgs(verb, s))
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// IsStuck reports whether err comes from a schedule that Temporal can neither run nor describe, because its own
// workflow for it keeps failing. Cancelling that workflow has this effect. Only deleting the schedule helps.
func IsStuck(err error) bool { return temporalerr.HasType[*serviceerror.WorkflowNotReady](err) }

// Missing returns those of the schedules that do not exist, even if it cannot read the others.
func Missing(ctx context.Context, m *Manager, all []Schedule) (missing []Schedule, _ error) {
	var errs []error
	for _, s := range all {
		_, err := m.handle(ctx, s.ID).Describe(ctx)
		switch {
		case temporalerr.HasType[*serviceerror.NotFound](err):
			missing = append(missing, s)
		case err != nil:
			errs = append(errs, fmt.Errorf("schedule %s: %w", s.ID, temporalerr.Translate(err)))
		}
	}
	return missing, errors.Join(errs...)
}

// ensureSchedule returns an error with the verb of the CLI that fixes it: "create", "update" or "delete".
func (m *Manager) ensureSchedule(ctx context.Context, s Schedule) (verb string, _ error) {
	_, createErr := m.temporal.ScheduleClient().Create(ctx, client.ScheduleOptions{
		ID: s.ID, Spec: s.spec(), Action: m.action(s), Overlap: overlapPolicy, CatchupWindow: catchUpWindow,
	})
	if createErr == nil {
		return "", nil
	}
	h := m.handle(ctx, s.ID)
	existing, err := h.Describe(ctx)
	switch {
	case IsStuck(err):
		return "delete", err
	case err != nil && !errors.Is(createErr, temporal.ErrScheduleAlreadyRunning):
		return "create", createErr
	case err != nil:
		return "update", err
	case m.isForeign(s, existing.Schedule):
		return "", errForeign
	case m.upToDate(s, existing.Schedule):
		return "", nil // even if this client may not create schedules
	}
	change := func(in client.ScheduleUpdateInput) (*client.ScheduleUpdate, error) {
		spec, actual := s.spec(), in.Description.Schedule
		actual.Spec = &spec
		actual.Action = m.action(s)
		actual.Policy = &client.SchedulePolicies{Overlap: overlapPolicy, CatchupWindow: catchUpWindow}
		return &client.ScheduleUpdate{Schedule: &actual}, nil // preserves the paused state
	}
	return "update", h.Update(ctx, client.ScheduleUpdateOptions{DoUpdate: change})
}

// cliArgs returns the arguments of "temporal schedule" that apply s.
func (m *Manager) cliArgs(verb string, s Schedule) string {
	if verb == "delete" {
		return "delete --schedule-id " + s.ID
	}
	return fmt.Sprintf("%s --schedule-id %s --interval %s --jitter %s --overlap-policy Skip --catchup-window %s "+
		"--workflow-id %s --type %s --task-queue %s --execution-timeout %s",
		verb, s.ID, s.Every, s.Every/jitterDivisor, catchUpWindow, s.ID, s.Workflow, shellquote.Word(m.taskQueue), s.Within)
}

var errForeign = errors.New("another application has a schedule with this ID")

// isForeign requires two differences, so that an operator's edit of one is still undone.
func (m *Manager) isForeign(s Schedule, actual client.Schedule) bool {
	action, ok := actual.Action.(*client.ScheduleWorkflowAction)
	return ok && action.Workflow != s.Workflow && action.TaskQueue != m.taskQueue
}

func (m *Manager) upToDate(s Schedule, actual client.Schedule) bool {
	action, ok := actual.Action.(*client.ScheduleWorkflowAction)
	return ok && action.Workflow == s.Workflow && action.TaskQueue == m.taskQueue && action.ID == s.ID &&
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

func (m *Manager) action(s Schedule) *client.ScheduleWorkflowAction {
	action := &client.ScheduleWorkflowAction{
		ID: s.ID, Workflow: s.Workflow, TaskQueue: m.taskQueue,
		WorkflowExecutionTimeout: s.Within, StaticSummary: s.Summary,
	}
	if s.Input != nil {
		action.Args = []any{s.Input}
	}
	return action
}

// PauseSchedule pauses a schedule. Errors: ErrNoSchedule, ErrUnavailable.
func (m *Manager) PauseSchedule(ctx context.Context, schedule, note string) error {
	err := m.handle(ctx, schedule).Pause(ctx, client.SchedulePauseOptions{Note: note})
	return translateSchedule(err)
}

// ResumeSchedule unpauses a schedule. Errors: ErrNoSchedule, ErrUnavailable.
func (m *Manager) ResumeSchedule(ctx context.Context, schedule, note string) error {
	err := m.handle(ctx, schedule).Unpause(ctx, client.ScheduleUnpauseOptions{Note: note})
	return translateSchedule(err)
}

// SchedulePaused reports whether a schedule exists and is paused. Errors: ErrUnavailable.
func (m *Manager) SchedulePaused(ctx context.Context, schedule string) (bool, error) {
	d, err := m.handle(ctx, schedule).Describe(ctx)
	if temporalerr.HasType[*serviceerror.NotFound](err) {
		return false, nil
	}
	return err == nil && d.Schedule.State.Paused, temporalerr.Translate(err)
}

func translateSchedule(err error) error {
	if temporalerr.HasType[*serviceerror.NotFound](err) {
		return fleeterr.ErrNoSchedule
	}
	return temporalerr.Translate(err)
}

// ScheduleState returns a schedule's status. Errors: ErrNoSchedule, ErrUnavailable.
func (m *Manager) ScheduleState(ctx context.Context, schedule string) (State, error) {
	d, err := m.handle(ctx, schedule).Describe(ctx)
	if err != nil {
		return State{}, translateSchedule(err)
	}
	state := State{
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
	state.LastSuccess, err = m.lastSuccess(ctx, schedule)
	return state, err
}

// RunSweep runs a schedule's workflow now and decodes its result, which a failed run may carry
// in its error details. Only one manual run is allowed at a time; a scheduled run may overlap
// it. Errors: *ConflictError, ErrUnavailable, or the run's *temporal.ApplicationError.
func (m *Manager) RunSweep(ctx context.Context, s Schedule, input, result any) error {
	run, err := m.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: s.ID + manualSuffix, TaskQueue: m.taskQueue, WorkflowExecutionTimeout: s.Within,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_FAIL, StaticSummary: s.Summary + " (manual run)",
		// Otherwise the SDK returns the result of the other run, which may be a dry run.
		WorkflowExecutionErrorWhenAlreadyStarted: true,
	}, s.Workflow, input)
	if temporalerr.HasType[*serviceerror.WorkflowExecutionAlreadyStarted](err) {
		return &fleeterr.ConflictError{
			Field: "sweep", Value: s.ID, Problem: "already has a manual run in progress; wait for it to finish",
		}
	}
	if err != nil {
		return temporalerr.Translate(err)
	}
	err = run.Get(ctx, result)
	if app, ok := errors.AsType[*temporal.ApplicationError](err); ok && app.HasDetails() {
		return errors.Join(app, app.Details(result))
	}
	return temporalerr.Translate(err)
}
