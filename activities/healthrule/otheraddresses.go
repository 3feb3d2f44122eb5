package healthrule

import (
	"maps"
	"slices"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// addressesPerPlace allows for a few dead proxies in a place that works.
const addressesPerPlace = 3

// OtherAddresses returns the addresses of the proxies that a worker connects to when it has to learn whether
// its own network works. An outage usually takes a provider, a region or a zone, so the other addresses
// come from each of those places. Proxies that are in discovery come first.
func OtherAddresses(fleet []*v1.Proxy) []string {
	usable, others := map[string][]string{}, map[string][]string{}
	places := map[string]bool{}
	for _, p := range fleet {
		if !p.Status.Serving() || p.Spec.HealthCheck.Disabled {
			continue
		}
		endpoint, inDiscovery := v1.EndpointOf(*p)
		place := endpoint.Provider + "/" + endpoint.Region + "/" + endpoint.Zone
		places[place] = true
		if address := probe.ProxyOf(*p).Address; inDiscovery {
			usable[place] = append(usable[place], address)
		} else {
			others[place] = append(others[place], address)
		}
	}
	var otherAddresses []string
	for _, place := range slices.Sorted(maps.Keys(places)) {
		candidates := slices.Concat(usable[place], others[place])
		otherAddresses = append(otherAddresses, candidates[:min(len(candidates), addressesPerPlace)]...)
	}
	return otherAddresses
}
