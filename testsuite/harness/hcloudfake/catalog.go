package hcloudfake

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

type location struct {
	ID          int64   `json:"id"`
	Name        string  `json:"name"`
	NetworkZone string  `json:"network_zone"`
	Country     string  `json:"country"`
	City        string  `json:"city"`
	Description string  `json:"description"`
	Latitude    float64 `json:"latitude"`
	Longitude   float64 `json:"longitude"`
}

var locations = []location{
	{ID: 1, Name: "fsn1", NetworkZone: "eu-central", Country: "DE", City: "Falkenstein"},
	{ID: 2, Name: "nbg1", NetworkZone: "eu-central", Country: "DE", City: "Nuremberg"},
	{ID: 3, Name: "hel1", NetworkZone: "eu-central", Country: "FI", City: "Helsinki"},
	{ID: 4, Name: "ash", NetworkZone: "us-east", Country: "US", City: "Ashburn, VA"},
	{ID: 5, Name: "hil", NetworkZone: "us-west", Country: "US", City: "Hillsboro, OR"},
	{ID: 6, Name: "sin", NetworkZone: "ap-southeast", Country: "SG", City: "Singapore"},
}

func locationNamed(name string) location {
	for _, l := range locations {
		if l.Name == name {
			return l
		}
	}
	return location{}
}

func (s *Server) listLocations(r request) response { return list(s, r, "locations", locations) }

const (
	x86 = "x86"
	arm = "arm"
)

type serverType struct {
	id                 int64
	name, architecture string
	monthly            map[string]float64 // the net price in each network zone that has the type
}

var serverTypes = []serverType{
	{1, "cx23", x86, map[string]float64{"eu-central": 5.49}},
	{2, "cx33", x86, map[string]float64{"eu-central": 8.49}},
	{3, "cax11", arm, map[string]float64{"eu-central": 5.99}},
	{4, "cpx11", x86, map[string]float64{"us-east": 17.49, "us-west": 17.49}},
	{5, "cpx12", x86, map[string]float64{"eu-central": 11.49, "ap-southeast": 15.49}},
}

func typeNamed(name string) serverType {
	for _, t := range serverTypes {
		if t.name == name {
			return t
		}
	}
	return serverType{}
}

func (t serverType) locations() []location {
	return slices.DeleteFunc(slices.Clone(locations), func(l location) bool { return t.monthly[l.NetworkZone] == 0 })
}

// offer is a server type in a location.
type offer struct{ serverType, location string }

// offers returns the offers of a type in the named locations, or in all of its own.
func offers(serverType string, in []string) (all []offer) {
	for _, l := range typeNamed(serverType).locations() {
		if len(in) == 0 || slices.Contains(in, l.Name) {
			all = append(all, offer{serverType, l.Name})
		}
	}
	return all
}

// orderable reports whether the catalog has the offer, and has not withdrawn it.
func (s *Server) orderable(o offer) bool {
	end, deprecated := s.deprecatedOffers[o]
	return slices.Contains(offers(o.serverType, nil), o) && (!deprecated || s.opts.Now().Before(end))
}

// deprecation returns null for the zero time. Hetzner gives three months' notice.
func deprecation(end time.Time) object {
	if end.IsZero() {
		return nil
	}
	return object{"announced": restfake.Timestamp(end.AddDate(0, -3, 0)), "unavailable_after": restfake.Timestamp(end)}
}

func (s *Server) renderServerType(t serverType) object {
	var supported []object
	for _, l := range t.locations() {
		o := offer{t.name, l.Name}
		available := s.orderable(o) && !s.soldOut[l.Name] && (s.stock[o] == InStock || s.stock[o] == Unsupported)
		supported = append(supported, object{
			"id": l.ID, "name": l.Name, "deprecation": deprecation(s.deprecatedOffers[o]),
			"available": available, "recommended": available,
		})
	}
	return object{
		"id": t.id, "name": t.name, "description": t.name, "architecture": t.architecture, "cores": 2,
		"cpu_type": "shared", "memory": 4, "disk": 40, "storage_type": "local", "deprecated": false,
		"locations": supported, "prices": t.prices(),
	}
}

func (s *Server) listServerTypes(r request) response {
	var found []object
	for _, t := range serverTypes {
		if matches(r, t.name, nil) {
			found = append(found, s.renderServerType(t))
		}
	}
	return list(s, r, "server_types", found)
}
