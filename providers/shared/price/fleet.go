package price

import (
	"cmp"
	"encoding/json"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// ByProvider holds prices by the name of their provider. Those of a missing provider are unknown.
type ByProvider map[string]*v1.ProviderPrices

// Proxies estimates the cost of running the proxies' instances for a month. A proxy that is waiting for one does not
// count, because the ceiling or the backend may yet refuse it.
func (b ByProvider) Proxies(proxies ...v1.Proxy) *Estimate {
	type kind struct{ provider, machineType string }
	var kinds []kind
	counts := map[kind]int{}
	for _, p := range proxies {
		k := kind{p.Spec.Provider, MachineTypeOfProxy(p)}
		if _, isListed := counts[k]; !isListed {
			kinds = append(kinds, k)
			counts[k] = 0 // traffic has a price even so
		}
		if hasInstance(p) {
			counts[k]++
		}
	}
	e := &Estimate{}
	for _, k := range kinds {
		e.add(k.provider, FromAPI(b[k.provider]), k.machineType, counts[k])
	}
	return e
}

func hasInstance(p v1.Proxy) bool {
	provisioned, _ := p.Status.Condition(v1.ConditionProvisioned)
	wasCreated := p.Status.ProviderID != "" && provisioned.Reason != v1.ReasonCreateFailed
	return wasCreated || p.Status.Serving()
}

// MachineTypeOfProxy returns the type that the instance of p has, or else the one that it was asked to have. That is
// empty for the provider's default.
func MachineTypeOfProxy(p v1.Proxy) string {
	return cmp.Or(p.Status.MachineType, p.InstanceSpec().Placement.MachineType)
}

// Pool estimates the cost of a Pool's current members. The list of members may lag behind the Pool
// or be unavailable, so the price of those that only the status counts is unknown.
func (b ByProvider) Pool(p v1.Pool, members []v1.Proxy) *Estimate {
	e := b.Proxies(members...)
	if len(members) == 0 { // traffic has a price even so
		for _, entry := range p.Spec.Entries() {
			e.add(entry.Provider, FromAPI(b[entry.Provider]), entry.Placement.MachineType, 0)
		}
	}
	if unlisted := p.Status.Replicas - len(members); unlisted > 0 {
		e.instances += unlisted
		e.missing = append(e.missing, "members that are not listed yet")
	}
	return e
}

// AddUnowned adds to e the instances that orphan collection has left without a proxy, and returns their number.
func (b ByProvider) AddUnowned(e *Estimate, unowned []v1.UnownedInstances) (added int) {
	for _, u := range unowned {
		e.add(u.Provider, FromAPI(b[u.Provider]), u.MachineType, u.Count)
		added += u.Count
	}
	return added
}

// MachineTypeOf returns the machine type that the backend reports, or else the one in the instance's spec mark. It is
// empty, as for the provider's default, if the mark cannot be read.
func MachineTypeOf(i providers.Instance) string {
	var mark struct {
		Placement providers.Placement `json:"placement"`
	}
	_ = json.Unmarshal([]byte(i.SpecMark), &mark)
	return cmp.Or(i.MachineType, mark.Placement.MachineType)
}

// Members holds proxies by the namespace and name of their Pool.
type Members map[[2]string][]v1.Proxy

// GroupMembers groups the proxies that belong to a Pool.
func GroupMembers(proxies []v1.Proxy) Members {
	members := Members{}
	for _, p := range proxies {
		if key := [2]string{p.Metadata.Namespace, p.Metadata.Pool}; p.Metadata.Pool != "" {
			members[key] = append(members[key], p)
		}
	}
	return members
}

// Of returns the members of a Pool.
func (m Members) Of(p v1.Pool) []v1.Proxy { return m[[2]string{p.Metadata.Namespace, p.Metadata.Name}] }
