package kubernetes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/egressfleet/egressfleet/internal/provider/diagnosis"
	"github.com/egressfleet/egressfleet/providers"
)

var _ diagnosis.Diagnoser = (*Provider)(nil)

// Diagnose reports what Check cannot know without a plan: whether Create would accept its
// placement. It sends no request, because the provider's Role may read neither quotas nor nodes.
func (p *Provider) Diagnose(_ context.Context, plan diagnosis.Plan) []diagnosis.Finding {
	if err := checkPlacement(p.settings, plan.Placement); err != nil {
		return []diagnosis.Finding{{
			Subject: "placement", Result: diagnosis.Failed, Message: err.Error(),
			Fix: "Correct that field of the Pool, or add its machine type to the provider's machineTypes.",
		}}
	}
	namespace := podRefFor(p.settings, providers.CreateRequest{Placement: plan.Placement}).namespace
	return []diagnosis.Finding{{
		Subject: "machine type", Result: diagnosis.OK,
		Message: cmp.Or(plan.Placement.MachineType, defaultMachine) + " is configured",
	}, {
		Subject: "quota", Result: diagnosis.Unknown,
		Message: fmt.Sprintf("the provider does not read quotas; the fleet needs up to %d Pods in %s",
			plan.Instances, namespace),
		Fix: fmt.Sprintf(`Compare that with "kubectl describe resourcequota -n %s".`, namespace),
	}}
}
