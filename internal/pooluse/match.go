package pooluse

import (
	"cmp"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// Match returns the Pools that can have members which s selects and grant sees. They are shared
// and must not be modified.
func (r *Reporter) Match(s proxyselector.Selector, grant *access.Grant) (matched []*v1.Pool) {
	pools, _ := r.view.Pools()
	for i := range pools {
		p := &pools[i]
		canHaveMember := len(Providers(p, s)) > 0
		if canHaveMember && grant.Sees(p.Metadata.Namespace, p.Spec.Template.Labels) {
			matched = append(matched, p)
		}
	}
	return matched
}

// Providers returns the providers on which p can have a member that s selects. One may be repeated.
func Providers(p *v1.Pool, s proxyselector.Selector) (names []string) {
	for _, place := range Places(p, v1.Place{Region: s.Region}, s.Pool != "") {
		member := proxyselector.Attributes{
			Pool: p.Metadata.Name, Namespace: p.Metadata.Namespace, Provider: place.Provider, Region: place.Region,
		}
		if s.Matches(member) {
			names = append(names, place.Provider)
		}
	}
	return names
}

// Places returns the places in which p can have members, for a client that wants one in the region and zone of wanted.
//
// A spread entry that leaves its region or zone to the provider is taken to be where its members have run. To assume
// that it may be anywhere would let a client of another region keep the Pool awake and billed, and make that client
// wait for a member that never comes.
//
// Until a member has run, such an entry is assumed to be in the wanted place, but only if the Pool is starting anyway
// or the client names the Pool.
func Places(p *v1.Pool, wanted v1.Place, namesPool bool) (places []v1.Place) {
	isUnknown := len(p.Status.Places) == 0
	mayWake := namesPool || !p.Asleep()
	assumeWanted := isUnknown && mayWake && Starting(p)
	for _, e := range p.Spec.Entries() {
		entry := v1.Place{Provider: e.Provider, Region: e.Placement.Region, Zone: e.Placement.Zone}
		if assumeWanted {
			entry.Region = cmp.Or(entry.Region, wanted.Region)
			entry.Zone = cmp.Or(entry.Zone, wanted.Zone)
		}
		places = append(places, entry)
		for _, place := range p.Status.Places {
			if Within(place, entry) {
				places = append(places, place)
			}
		}
	}
	return places
}

// Within reports whether place has the provider, the region and the zone of outer. Those that outer lacks match any.
func Within(place, outer v1.Place) bool {
	matches := func(value, wanted string) bool { return wanted == "" || value == wanted }
	return matches(place.Provider, outer.Provider) &&
		matches(place.Region, outer.Region) &&
		matches(place.Zone, outer.Zone)
}

// Starting reports whether p is about to get more ready members, provided that it is used. Only
// such a Pool is worth waiting for.
func Starting(p *v1.Pool) bool {
	phase := p.Status.Phase
	return p.Spec.Size() > 0 && phase != v1.PoolDeleting && (p.Asleep() || phase == v1.PoolProgressing)
}
