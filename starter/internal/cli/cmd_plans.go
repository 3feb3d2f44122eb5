package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// plannedProbe describes how the next health round would treat one proxy.
type plannedProbe struct {
	Proxy   string `json:"proxy"`
	Address string `json:"address,omitempty"`
	Probed  bool   `json:"probed"`
	Why     string `json:"why"` // the probe target, or the reason for skipping
}

func (a *app) healthPlanCommand() *cobra.Command {
	return &cobra.Command{
		Use: "plan", Short: "List the proxies and targets that a round would probe", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				ctx, cancel := context.WithTimeout(ctx, callTimeout)
				defer cancel()
				proxies, err := f.List(ctx, "")
				if err != nil {
					return fmt.Errorf("health: %w", err)
				}
				plan := planProbes(proxies)
				return a.printResult(plan, planTable(a.view(), plan))
			})
		},
	}
}

func planProbes(proxies []v1.Proxy) []plannedProbe {
	plan := make([]plannedProbe, 0, len(proxies))
	for _, p := range proxies {
		line := plannedProbe{Proxy: p.Metadata.Namespace + "/" + p.Metadata.Name, Address: summary.Address(p)}
		switch {
		case p.Spec.HealthCheck.Disabled:
			line.Why = "spec.healthCheck.disabled"
		case !p.Status.Serving():
			line.Why = "is " + string(cmp.Or(p.Status.Phase, v1.PhasePending))
		default:
			line.Probed = true
			line.Why = cmp.Or(p.Spec.HealthCheck.Target, "the target of provider "+p.Spec.Provider)
		}
		plan = append(plan, line)
	}
	return plan
}

func planTable(v view, plan []plannedProbe) string {
	if len(plan) == 0 {
		return "no proxies\n"
	}
	rows := [][]string{{"PROXY", "ADDRESS", "PROBED", "TARGET OR REASON"}}
	for _, line := range plan {
		probed := "no"
		if line.Probed {
			probed = "yes"
		}
		rows = append(rows, []string{line.Proxy, line.Address, probed, line.Why})
	}
	return v.Table("", rows)
}

// checkPlanCommand reports the last check and the schedule without calling any backend.
func (a *app) checkPlanCommand() *cobra.Command {
	return &cobra.Command{
		Use: "plan", Short: "List the targets of the next check with their last results", Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				ctx, cancel := context.WithTimeout(ctx, callTimeout)
				defer cancel()
				state, err := f.ScheduleState(ctx, providercheck.Schedule)
				if err != nil {
					return fmt.Errorf("schedule %s: %w", providercheck.Schedule, scheduleError(providercheck.Schedule, err))
				}
				var r providercheck.Result
				_, err = f.LastResult(ctx, providercheck.Schedule, &r)
				if errors.Is(err, fleet.ErrNoRun) {
					return a.printResult(r, "no check has finished yet; the next one covers every configured provider\n")
				}
				if err != nil {
					return fmt.Errorf("check: %w", err)
				}
				return a.printResult(r, checkTable(a.view(), r)+"\n"+a.stateText(state))
			})
		},
	}
}
