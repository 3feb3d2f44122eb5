package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/workflows/drift"
)

func (a *app) driftCommand() *cobra.Command {
	return a.sweepCommand(sweep{
		use: "drift", short: "Detect drift between proxies and their instances", schedule: schedules.DriftSweep(),
		plan: func() *cobra.Command { return a.sweepDriftCommand("plan", "List drift without acting on it", true) },
		run: func() *cobra.Command {
			return a.sweepDriftCommand("run", "Detect drift now and act on it", false)
		},
		last: func() (any, func(time.Time) string) {
			var r drift.Result
			return &r, func(time.Time) string { return driftTable(a.view(), r) }
		},
	})
}

func (a *app) sweepDriftCommand(use, short string, plan bool) *cobra.Command {
	in := drift.Input{Plan: plan}
	cmd := &cobra.Command{
		Use: use, Short: short, Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				return a.sweepDrift(ctx, f, in)
			})
		},
	}
	cmd.Flags().StringSliceVar(&in.Providers, "provider", nil, "limit to these providers")
	return cmd
}

func (a *app) sweepDrift(ctx context.Context, f Fleet, in drift.Input) error {
	var r drift.Result
	if err := f.RunSweep(ctx, schedules.DriftSweep(), in, &r); err != nil {
		return fmt.Errorf("drift: %w", err)
	}
	skipped := map[string]*providererr.Fault{}
	for _, s := range r.Sweeps {
		skipped[s.Provider] = s.Fault
	}
	return errors.Join(a.printResult(r, driftTable(a.view(), r)), skippedError("drift", in.Providers, skipped))
}

// skippedError returns an error for each provider that was named in --provider but skipped.
func skippedError(command string, names []string, skipped map[string]*providererr.Fault) error {
	var errs []error
	for _, name := range names {
		if f := skipped[name]; f != nil {
			errs = append(errs, fmt.Errorf("%s: --provider: %q was skipped: %s", command, name, oneLine(f.Text)))
		}
	}
	return errors.Join(errs...)
}

func driftTable(v view, r drift.Result) string {
	rows := [][]string{{"PROVIDER", "RUNNING", "LISTED", "DRIFTED"}}
	var hints [][]string
	var notes strings.Builder
	for _, s := range r.Sweeps {
		rows = append(rows, []string{
			s.Provider, strconv.Itoa(s.Running), strconv.Itoa(s.Listed), strconv.Itoa(s.Hinted),
		})
		for _, h := range s.Hints {
			if h.Deferred != "" {
				h.Reason += " (deferred: " + h.Deferred + ")"
			}
			hints = append(hints, []string{h.Proxy, h.ID, oneLine(h.Reason), oneLine(h.Error)})
		}

		if s.Fault != nil {
			notef(&notes, "\n%s was skipped: %s\n", s.Provider, oneLine(s.Fault.Text))
		}
		if s.Deferred > 0 {
			notef(&notes, "\n%s: %d deferred to a later sweep\n", s.Provider, s.Deferred)
		}
		if s.EndedWithJobs > 0 {
			notef(&notes, "\n%s: instances to delete because their job has ended: %d\n", s.Provider, s.EndedWithJobs)
		}
		if s.Unlisted > 0 {
			notef(&notes, "\n%s: %d more are not listed\n", s.Provider, s.Unlisted)
		}
		if len(s.Omitted) > 0 {
			notef(&notes, "\n%s: could not be listed: %s\n", s.Provider, strings.Join(s.Omitted, ", "))
		}
	}

	text := v.Table("", rows)
	if len(hints) > 0 {
		text += "\n" + v.Table("", append([][]string{{"PROXY", "ID", "DETAIL", "ERROR"}}, hints...))
	}
	return text + notes.String()
}
