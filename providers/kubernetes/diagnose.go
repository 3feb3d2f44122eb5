package kubernetes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
)

var _ providers.Diagnoser = (*Provider)(nil)

// Diagnose reports what Check cannot know without a plan: whether Create would accept its
// placement. It sends no request, because the provider's Role may read neither quotas nor nodes.
func (p *Provider) Diagnose(_ context.Context, plan providers.Plan) []providers.Finding {
	if err := checkPlacement(p.settings, plan.Placement); err != nil {
		return []providers.Finding{{
			Subject: "placement", Result: providers.FindingFailed, Message: err.Error(),
			Fix: "Correct that field of the Pool, or add its machine type to the provider's machineTypes.",
		}}
	}
	namespace := podRefFor(p.settings, providers.CreateRequest{Placement: plan.Placement}).namespace
	return []providers.Finding{{
		Subject: "machine type", Result: providers.FindingOK,
		Message: cmp.Or(plan.Placement.MachineType, defaultMachine) + " is configured",
	}, {
		Subject: "quota", Result: providers.FindingUnknown,
		Message: fmt.Sprintf("the provider does not read quotas; the fleet needs up to %d Pods in %s",
			plan.Instances, namespace),
		Fix: fmt.Sprintf(`Compare that with "kubectl describe resourcequota -n %s".`, namespace),
	}}
}
