package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

func (a *app) gcCommand() *cobra.Command {
	return a.sweepCommand(sweep{
		use: "gc", short: "Garbage-collect resources that no proxy owns", schedule: schedules.OrphanGC(),
		plan: func() *cobra.Command {
			return a.sweepOrphansCommand("plan", "List orphans without deleting them", true)
		},
		run: func() *cobra.Command {
			return a.sweepOrphansCommand("run", "Delete confirmed orphans now", false)
		},
		last: func() (any, func(time.Time) string) {
			var r gc.Result
			return &r, func(time.Time) string { return gcTable(a.view(), r, false) }
		},
	})
}

func (a *app) sweepOrphansCommand(use, short string, plan bool) *cobra.Command {
	in := gc.Input{Plan: plan}
	cmd := &cobra.Command{
		Use: use, Short: short, Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := refuseEmpty(cmd, "provider"); err != nil && !plan {
				return err
			}
			connect := a.changeFleet
			if plan {
				connect = a.withFleet
			}
			return connect(cmd.Context(), func(ctx context.Context, f Fleet) error { return a.sweepOrphans(ctx, f, in) })
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&in.Providers, "provider", nil, "limit to these providers")
	flags.BoolVar(&in.Everything, "everything", false, "also list resources that are owned or too new to collect")
	flags.BoolVar(&in.Unproven, "include-unproven", false,
		"include resources with unknown owners that predate this installation, as after database loss")
	if !plan {
		flags.BoolVar(&in.Force, "force", false, "override the limit on deletions per sweep")
	}
	return cmd
}

func (a *app) sweepOrphans(ctx context.Context, f Fleet, in gc.Input) error {
	var r gc.Result
	runErr := f.RunSweep(ctx, schedules.OrphanGC(), in, &r)
	appErr, ok := errors.AsType[*temporal.ApplicationError](runErr)
	if runErr != nil && (!ok || appErr.Type() != gc.ErrRefused) {
		return fmt.Errorf("gc: %w", runErr)
	}
	if err := a.printResult(r, gcTable(a.view(), r, in.Plan)); err != nil {
		return err
	}
	if runErr != nil {
		return errors.New("gc: too many orphans for one sweep; they are not all deleted on the providers marked above")
	}
	skipped := map[string]*providererr.Fault{}
	for _, s := range r.Sweeps {
		skipped[s.Provider] = s.Fault
	}
	return skippedError("gc", in.Providers, skipped)
}

// gcTable renders the counts per provider and each finding with its evidence.
func gcTable(v view, r gc.Result, plan bool) string {
	rows := [][]string{{"PROVIDER", "LISTED", "RECENT", "UNCERTAIN", "ORPHANS", "DELETED"}}
	var findings [][]string
	var notes strings.Builder
	for _, s := range r.Sweeps {
		rows = append(rows, []string{
			s.Provider, strconv.Itoa(s.Listed), strconv.Itoa(s.TooNew),
			strconv.Itoa(s.Uncertain), strconv.Itoa(s.Orphans), strconv.Itoa(s.Deleted),
		})
		for _, f := range s.Findings {
			findings = append(findings, []string{
				findingAction(f.IsOrphan, f.Deleted, plan, f.Error),
				f.ID, f.Kind, f.Owner, age(v.now, f.CreatedAt), f.Reason, oneLine(f.Detail),
			})
		}
		writeGCNotes(&notes, s)
	}
	text := v.Table("", rows)
	if len(findings) > 0 {
		text += "\n" + v.Table("", append([][]string{{"", "ID", "KIND", "OWNER", "AGE", "REASON", "DETAIL"}}, findings...))
	}
	return text + notes.String()
}

func findingAction(orphan, deleted, plan bool, failure string) string {
	switch {
	case deleted:
		return "deleted"
	case failure != "":
		return "failed"
	case orphan && plan:
		return "orphan"
	default:
		return "kept"
	}
}

func writeGCNotes(b *strings.Builder, s gc.Sweep) {
	if s.Fault != nil {
		notef(b, "\n%s was skipped: %s\n", s.Provider, oneLine(s.Fault.Text))
	}
	if s.Refused != "" {
		notef(b, "\n%s: %s\n", s.Provider, s.Refused)
	}
	if s.Unlisted > 0 {
		notef(b, "\n%s: %d more are not listed\n", s.Provider, s.Unlisted)
	}
	if len(s.Omitted) > 0 {
		notef(b, "\n%s: could not be listed: %s\n", s.Provider, strings.Join(s.Omitted, ", "))
	}
	for _, f := range s.Findings {
		if f.Error != "" {
			notef(b, "\n%s: %s was not deleted: %s\n", s.Provider, f.ID, oneLine(f.Error))
		}
	}
}
