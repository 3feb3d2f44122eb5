package status

import (
	"maps"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

func (in Input) monthlyCost() string {
	if len(in.Proxies) == 0 && len(in.Unowned) == 0 {
		return ""
	}
	proxies := make([]v1.Proxy, len(in.Proxies))
	for i, p := range in.Proxies {
		proxies[i] = *p
	}
	estimate := in.Prices.Proxies(proxies...)
	in.Prices.AddUnowned(estimate, in.Unowned)
	return estimate.Monthly()
}

// costBound is empty while the machine types in use or the budgets are unknown.
func (in Input) costBound() string {
	if in.Providers == nil || in.Stale {
		return ""
	}
	// The instances of a removed provider are still billed and still carry traffic, but its prices and limits are gone.
	if removed := slices.Sorted(maps.Keys(in.strandedProxies())); len(removed) > 0 {
		return "unknown, because the providers file no longer has " + strings.Join(removed, " or ")
	}
	var budgets []v1.Budget // none without a gateway
	if in.Statistics != nil {
		if slices.ContainsFunc(in.Statistics.Gateways, isSilent) {
			return ""
		}
		budgets = in.Statistics.Budgets
	}
	var all []price.Limits
	for _, p := range in.Providers {
		all = append(all, in.limitsOf(p))
	}
	if in.HasList {
		all = append(all, price.Limits{Provider: v1.ListProvider})
	}
	text, _ := price.Bound(all, budgets)
	return text
}

func isSilent(g v1.Gateway) bool { return !hasAnswered(g) }

func (in Input) limitsOf(provider v1.Provider) price.Limits {
	l := price.Limits{
		Provider: provider.Name, Type: provider.Type, MaxInstances: provider.MaxInstances,
		Prices: price.FromAPI(in.Prices[provider.Name]), BillingStep: provider.BillingIncrement,
	}

	types := map[string]bool{}
	for _, pool := range in.Pools {
		l.Pools = append(l.Pools, pool.Spec)
		for _, entry := range pool.Spec.Entries() {
			if spec := pool.Spec.Template.MemberSpec(entry); spec.Provider == provider.Name {
				types[spec.Placement.MachineType] = true
				l.Placements = append(l.Placements, spec.Placement)
			}
		}
	}
	for _, p := range in.Proxies {
		if p.Spec.Provider != provider.Name {
			continue
		}
		types[price.MachineTypeOfProxy(*p)] = true
		reported := v1.Placement{Region: p.Status.Region, Zone: p.Status.Zone}
		l.Placements = append(l.Placements, p.Spec.Placement, p.InstanceSpec().Placement, reported)
		if p.Status.ProviderID != "" {
			l.Instances++
		}
	}
	for _, u := range in.Unowned {
		if u.Provider == provider.Name {
			types[u.MachineType] = true
			l.Instances += u.Count
		}
	}

	l.MachineTypes = slices.Sorted(maps.Keys(types))
	return l
}

// ProvidersOf returns Input.Providers for a process that has no providers file.
func ProvidersOf(checks map[string]v1.ProviderCheck) (all []v1.Provider) {
	for _, name := range slices.Sorted(maps.Keys(checks)) {
		check := checks[name]
		all = append(all, v1.Provider{
			Name: name, Type: check.Type, MaxInstances: check.MaxInstances, BillingIncrement: check.BillingIncrement,
		})
	}
	return all
}
