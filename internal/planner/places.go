package planner

import (
	"cmp"
	"iter"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxPlaces keeps a Pool's status small on a backend that has a zone for each host.
const maxPlaces = 64

// PlacesOf returns the places of the members that have a running instance. A nil member is gone.
func PlacesOf(members iter.Seq[*v1.Proxy]) []v1.Place {
	var places []v1.Place
	for p := range members {
		if p != nil && p.Status.Serving() {
			placed := p.Placed()
			places = append(places, v1.Place{Provider: p.Spec.Provider, Region: placed.Region, Zone: placed.Zone})
		}
	}
	return distinctPlaces(places)
}

// NextPlaces returns PoolStatus.Places. A Pool that is idle, waking, changing or short of ready members is not settled.
// It forgets no place, because it may lack the very member that a client is waiting for.
func NextPlaces(previous, current []v1.Place, settled bool) []v1.Place {
	if settled && len(current) > 0 {
		return current
	}
	return distinctPlaces(slices.Concat(previous, current))
}

func distinctPlaces(places []v1.Place) []v1.Place {
	slices.SortFunc(places, func(a, b v1.Place) int {
		return cmp.Or(cmp.Compare(a.Provider, b.Provider), cmp.Compare(a.Region, b.Region), cmp.Compare(a.Zone, b.Zone))
	})
	places = slices.Compact(places)
	return slices.Clone(places[:min(len(places), maxPlaces)])
}
