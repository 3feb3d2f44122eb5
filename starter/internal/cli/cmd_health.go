package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/health"
)

func (a *app) healthCommand() *cobra.Command {
	return a.sweepCommand(sweep{
		use: "health", short: "Probe the health of running proxies", schedule: schedules.HealthRound(),
		plan: a.healthPlanCommand,
		run: func() *cobra.Command {
			return &cobra.Command{
				Use: "run", Args: exactly(0),
				Short: "Probe all running proxies now and replace those that are due",
				RunE:  func(cmd *cobra.Command, _ []string) error { return a.changeFleet(cmd.Context(), a.probeRound) },
			}
		},
		last: func() (any, func(time.Time) string) {
			var r health.Result
			return &r, func(time.Time) string { return healthTable(a.view(), r) }
		},
	})
}

func (a *app) probeRound(ctx context.Context, f Fleet) error {
	var r health.Result
	if err := f.RunSweep(ctx, schedules.HealthRound(), health.Input{}, &r); err != nil {
		return fmt.Errorf("health: %w", err)
	}
	return a.printResult(r, healthTable(a.view(), r))
}

// healthTable renders one row per provider, followed by changes and errors.
func healthTable(v view, r health.Result) string {
	rows := [][]string{{"PROVIDER", "PASSED", "FAILED", "UNDECIDED", "BREAKER", "OVERDUE", "REPLACED"}}
	for _, p := range r.Providers {
		rows = append(rows, []string{
			p.Name, strconv.Itoa(p.Tally.Passed), strconv.Itoa(p.Tally.Failed), strconv.Itoa(p.Tally.Undecided),
			breakerState(p), strconv.Itoa(p.Failing), strings.Join(p.Replaced, ", "),
		})
	}
	text := "no running proxies\n"
	if len(r.Providers) > 0 {
		text = v.Table("", rows)
	}
	if len(r.Changed) > 0 {
		changes := [][]string{{"PROXY", "HEALTH", "REASON", "DETAIL"}}
		for _, c := range r.Changed {
			changes = append(changes, []string{c.Proxy, changeHealth(c), c.Reason, oneLine(c.Text)})
		}
		text += "\n" + v.Table("", changes)
	}
	return text + healthNotes(r)
}

func breakerState(p health.Provider) string {
	if p.Breaker {
		return "OPEN"
	}
	return "closed"
}

// changeHealth returns a proxy's health after a change. Inconclusive probes leave it unknown.
func changeHealth(c healthact.Change) string {
	switch {
	case c.Healthy:
		return "healthy"
	case c.Reason == v1.ReasonInconclusive, c.Reason == v1.ReasonNoTarget:
		return "unknown"
	default:
		return "unhealthy"
	}
}

func healthNotes(r health.Result) string {
	var notes strings.Builder
	for _, p := range r.Providers {
		if p.Breaker {
			notef(&notes, "\n%s: more than half of the proxies are failing; replacements are suspended\n", p.Name)
		}
		if p.Fault != nil {
			notef(&notes, "\n%s: requesting replacements failed: %s\n", p.Name, oneLine(p.Fault.Text))
		}
	}
	if r.Unlisted > 0 {
		notef(&notes, "\n%d more changes are not listed\n", r.Unlisted)
	}
	if r.FailedSignals > 0 {
		notef(&notes, "\n%d changes could not be signalled; the next round retries\n", r.FailedSignals)
	}
	for _, f := range r.Faults {
		notef(&notes, "\na batch failed: %s\n", oneLine(f.Text))
	}
	return notes.String()
}
