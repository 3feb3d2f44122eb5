package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
)

// Sweeps is the part of the fleet client that manages scheduled workflows.
type Sweeps interface {
	RunSweep(ctx context.Context, s schedules.Schedule, input, result any) error
	PauseSchedule(ctx context.Context, schedule, note string) error
	ResumeSchedule(ctx context.Context, schedule, note string) error
	ScheduleState(ctx context.Context, schedule string) (schedules.State, error)
	LastResult(ctx context.Context, schedule string, result any) (time.Time, error)
	LastFailure(ctx context.Context, schedule string) (at time.Time, failure, err error)
	LastCollection(ctx context.Context) (v1.Collection, error)
}

// sweep describes the commands for one scheduled workflow.
type sweep struct {
	use, short string
	schedule   schedules.Schedule
	// plan and run build the subcommands of those names. Either may be nil.
	plan, run func() *cobra.Command
	// last returns a value to decode the last result into, and a function that renders it.
	last func() (result any, table func(at time.Time) string)
}

func (a *app) sweepCommand(s sweep) *cobra.Command {
	cmd := &cobra.Command{
		Use: s.use, Short: s.short, Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	if s.plan != nil {
		cmd.AddCommand(s.plan())
	}
	if s.run != nil {
		cmd.AddCommand(s.run())
	}
	cmd.AddCommand(
		a.toggleCommand("pause", "Pause the schedule", s.schedule.ID, Sweeps.PauseSchedule),
		a.toggleCommand("resume", "Resume the schedule", s.schedule.ID, Sweeps.ResumeSchedule),
		a.sweepStatusCommand(s),
	)
	return cmd
}

func (a *app) toggleCommand(
	use, short, schedule string, toggle func(Sweeps, context.Context, string, string) error,
) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				ctx, cancel := context.WithTimeout(ctx, callTimeout)
				defer cancel()
				if err := toggle(f, ctx, schedule, reason); err != nil {
					return fmt.Errorf("%s %s: %w", use, schedule, scheduleError(schedule, err))
				}
				return a.print(fmt.Sprintf("%s: %sd\n", schedule, use))
			})
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "egressfleet "+use, "reason for the schedule's note")
	return cmd
}

func (a *app) sweepStatusCommand(s sweep) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the last result and the next run", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				ctx, cancel := context.WithTimeout(ctx, callTimeout)
				defer cancel()
				return a.status(ctx, f, s)
			})
		},
	}
}

// scheduleError replaces ErrNoSchedule with a message that explains how the schedule is created.
func scheduleError(schedule string, err error) error {
	switch {
	case !errors.Is(err, fleet.ErrNoSchedule):
		return err
	case schedule == openproxy.Schedule:
		return errors.New("does not exist; a worker with the outside role creates it within a minute")
	default:
		return errors.New("does not exist; a worker creates it within a minute")
	}
}

// sweepStatus is the JSON and YAML output of status.
type sweepStatus struct {
	schedules.State
	Every  string `json:"every"` // a Go duration
	Result any    `json:"result,omitempty"`
	// FailedAt and Failure are set if the last run failed or was refused.
	FailedAt time.Time `json:"failedAt,omitzero"`
	Failure  string    `json:"failure,omitempty"`
}

func (a *app) status(ctx context.Context, f Fleet, s sweep) error {
	state, err := f.ScheduleState(ctx, s.schedule.ID)
	if err != nil {
		return fmt.Errorf("schedule %s: %w", s.schedule.ID, scheduleError(s.schedule.ID, err))
	}
	result, table := s.last()
	at, err := f.LastResult(ctx, s.schedule.ID, result)
	if err != nil && !errors.Is(err, fleet.ErrNoRun) {
		return err
	}
	failedAt, failure, lookupErr := f.LastFailure(ctx, s.schedule.ID)
	if lookupErr != nil {
		return lookupErr
	}
	status := sweepStatus{State: state, Every: state.Every.String()}
	text := a.stateText(state)
	if failedAt.After(at) {
		status.FailedAt = failedAt
		status.Failure = failureText(failure)
		text += fmt.Sprintf("last failure: %s; %s\n", a.ago(failedAt), status.Failure)
	}
	if err == nil {
		status.Result, text = result, text+"\n"+table(at)
	}
	return a.printWithReasons(status, text)
}

func failureText(failure error) string {
	appErr, ok := errors.AsType[*temporal.ApplicationError](failure)
	switch {
	case failure == nil:
		return "its error could not be read"
	case !ok:
		return oneLine(failure.Error())
	case appErr.Type() == gc.ErrRefused:
		return "REFUSED: " + oneLine(appErr.Message())
	default:
		return oneLine(appErr.Message())
	}
}

func (a *app) stateText(s schedules.State) string {
	var b strings.Builder
	paused := ""
	if s.Paused {
		paused = ", PAUSED: " + oneLine(s.Note)
	}
	fmt.Fprintf(&b, "%s: every %s%s\n", s.ID, s.Every, paused)
	fmt.Fprintf(&b, "last success: %s\n", a.ago(s.LastSuccess))
	fmt.Fprintf(&b, "last run:     %s\n", a.ago(s.LastRun))
	if !s.NextRun.IsZero() && !s.Paused {
		fmt.Fprintf(&b, "next run:     in %s\n", s.NextRun.Sub(a.Now()).Round(time.Second))
	}
	return b.String()
}

func (a *app) ago(at time.Time) string {
	if at.IsZero() {
		return "none on record"
	}
	return a.Now().Sub(at).Round(time.Second).String() + " ago"
}
