package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

func (a *app) checkCommand() *cobra.Command {
	cmd := a.sweepCommand(sweep{
		use: "check", short: "Check that provider backends are usable", schedule: schedules.ProviderCheck(),
		plan: a.checkPlanCommand,
		run:  a.checkRunCommand,
		last: func() (any, func(time.Time) string) {
			var r providercheck.Result
			return &r, func(time.Time) string { return checkTable(a.view(), r) }
		},
	})
	cmd.Long = `Check that provider backends are usable. A running worker does that on a schedule, with a few reads.
In a fleet folder, "egressfleet doctor" needs no worker, and also tests the files, the permissions
and the quotas.`
	return cmd
}

func (a *app) checkRunCommand() *cobra.Command {
	var in providercheck.Input
	cmd := &cobra.Command{
		Use: "run", Short: "Check the providers now", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				check := schedules.ProviderCheck()
				if len(in.Providers) > 0 {
					check.ID += "/some" // so that it is not taken for the latest check of all
				}
				var r providercheck.Result
				if err := f.RunSweep(ctx, check, in, &r); err != nil {
					return fmt.Errorf("check: %w", err)
				}
				return a.printResult(r, checkTable(a.view(), r))
			})
		},
	}
	cmd.Flags().StringSliceVar(&in.Providers, "provider", nil, "limit to these providers")
	return cmd
}

// checkTable renders one row per target, followed by the changes since the previous check.
func checkTable(v view, r providercheck.Result) string {
	rows := targetHeader()
	for _, h := range r.Providers {
		check := v1.ProviderCheck{Supported: h.Supported, CheckedAt: r.At, Unlisted: h.Unlisted}
		for _, t := range h.Targets {
			check.Targets = append(check.Targets, v1.ProviderTarget{
				Target: t.Target, Ready: t.Ready, Reason: t.Reason, Message: t.Message, Details: t.Details,
			})
		}
		rows = append(rows, targetRows(h.Provider, check, v.now)...)
	}
	var b strings.Builder
	b.WriteString(v.Table("", rows))
	for _, t := range r.Transitions {
		notef(&b, "\n%s %s: from %s to %s", t.Provider, t.Target, orAbsent(t.From), orAbsent(t.To))
	}
	if len(r.Transitions) > 0 {
		b.WriteString("\n")
	}
	return b.String()
}

func orAbsent(reason string) string {
	if reason == "" {
		return "absent"
	}
	return reason
}

func targetHeader() [][]string {
	return [][]string{{"PROVIDER", "TARGET", "READY", "REASON", "MESSAGE", "AGE"}}
}

func targetRows(provider string, c v1.ProviderCheck, now time.Time) (rows [][]string) {
	checkAge := age(now, c.CheckedAt)
	if !c.Supported {
		return [][]string{{provider, "", "", "unsupported", "not implemented", checkAge}}
	}
	for _, t := range c.Targets {
		ready := "no"
		if t.Ready {
			ready = "yes"
		}
		rows = append(rows, []string{provider, t.Target, ready, t.Reason, targetMessage(t), checkAge})
	}
	if c.Unlisted > 0 {
		rows = append(rows, []string{provider, fmt.Sprintf("and %d more", c.Unlisted), "", "", "", checkAge})
	}
	return rows
}

// targetMessage joins a target's message and details into one line.
func targetMessage(t v1.ProviderTarget) string {
	text := oneLine(t.Message)
	for _, key := range slices.Sorted(maps.Keys(t.Details)) {
		text = strings.TrimSpace(text + " " + key + "=" + oneLine(t.Details[key]))
	}
	return text
}
