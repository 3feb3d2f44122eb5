package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
)

func (a *app) openCommand() *cobra.Command {
	return a.sweepCommand(sweep{
		use: "open", short: "Find proxies that accept unauthorised clients", schedule: schedules.OpenProxyCheck(),
		run: a.runOpenCommand,
		last: func() (any, func(time.Time) string) {
			var r openproxy.Result
			return &r, func(time.Time) string { return openTable(a.view(), r) }
		},
	})
}

func (a *app) runOpenCommand() *cobra.Command {
	var in openproxy.Input
	cmd := &cobra.Command{
		Use: "run", Short: "Probe all running proxies now from a worker with the outside role", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error { return a.checkOpen(ctx, f, in) })
		},
	}
	durationFlag(cmd.Flags(), &in.StartTimeout, "patience", 0, "how long to wait for that worker (0 means 1m)")
	return cmd
}

// checkOpen prints the result even if the run failed for lack of an outside worker.
func (a *app) checkOpen(ctx context.Context, f Fleet, in openproxy.Input) error {
	var r openproxy.Result
	runErr := f.RunSweep(ctx, schedules.OpenProxyCheck(), in, &r)
	appErr, ok := errors.AsType[*temporal.ApplicationError](runErr)
	if runErr != nil && (!ok || appErr.Type() != openproxy.ErrNoSecondProber) {
		return fmt.Errorf("open: %w", runErr)
	}
	if err := a.printResult(r, openTable(a.view(), r)); err != nil {
		return err
	}
	if runErr != nil {
		return fmt.Errorf("open: %s", appErr.Message())
	}
	return nil
}

// openTable renders the counts per provider, the open proxies and the changes.
func openTable(v view, r openproxy.Result) string {
	rows := [][]string{{"PROVIDER", "OPEN", "CLOSED", "UNKNOWN"}}
	for name, n := range r.Counts {
		rows = append(rows, []string{name, strconv.Itoa(n.Open), strconv.Itoa(n.Closed), strconv.Itoa(n.Unknown)})
	}
	slices.SortFunc(rows[1:], slices.Compare)
	text := v.Table("", rows)
	if len(r.Open) > 0 {
		text += "\nopen: " + strings.Join(r.Open, ", ") + "\n"
	}
	if len(r.Changed) > 0 {
		changed := [][]string{{"PROXY", "OPEN", "REASON", "DETAIL"}}
		for _, c := range r.Changed {
			changed = append(changed, []string{c.Proxy, string(c.Status), c.Reason, oneLine(c.Text)})
		}
		text += "\n" + v.Table("", changed)
	}
	var notes strings.Builder
	for _, f := range r.Faults {
		notef(&notes, "\na page failed: %s\n", oneLine(f.Text))
	}
	if r.Unlisted > 0 {
		notef(&notes, "\n%d more entries are not listed\n", r.Unlisted)
	}
	if r.FailedSignals > 0 {
		notef(&notes, "\n%d changes could not be signalled; the next check retries\n", r.FailedSignals)
	}
	return text + notes.String()
}
