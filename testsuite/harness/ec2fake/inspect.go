package ec2fake

import (
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// Instance describes an instance that is not terminated.
type Instance struct {
	ID, State, Zone string
	ImageName       string
	Tags            map[string]string
	UserData        []byte
	Ingress         []Rule     // of all its security groups
	Request         url.Values // the parameters of RunInstances
}

// Instances returns the instances that are not terminated, oldest first.
func (s *Server) Instances() (all []Instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		if i.State == terminated {
			continue
		}
		out := Instance{i.ID, i.State, i.Zone, i.image.Name, map[string]string{}, i.userData, nil, i.request.Values}
		for _, t := range i.Tags {
			out.Tags[t.Key] = t.Value
		}
		for _, g := range s.groups {
			if slices.Contains(i.Groups, groupRef{g.ID}) {
				out.Ingress = append(out.Ingress, g.Rules...)
			}
		}
		all = append(all, out)
	}
	return all
}

// Rental is the time for which the account has had an instance.
type Rental struct {
	Type           string
	Created, Ended time.Time // Ended is zero until the instance begins to shut down
}

// Rentals returns those of all instances so far, oldest first.
func (s *Server) Rentals() (all []Rental) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		all = append(all, Rental{Type: i.Type, Created: i.created, Ended: i.shutAt})
	}
	return all
}

// Running returns the addresses of the running instances.
func (s *Server) Running() (addresses []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.boot()
	for _, i := range s.instances {
		if i.State == running && i.PublicIP != "" {
			addresses = append(addresses, i.address)
		}
	}
	return addresses
}

// Resources returns the IDs of the instances, volumes and security groups that were created and
// still exist.
func (s *Server) Resources() []string { return s.resources(func([]tag) bool { return true }) }

// Tagged returns the Resources that have a tag.
func (s *Server) Tagged(key, value string) []string {
	return s.resources(func(tags []tag) bool { return slices.Contains(tags, tag{key, value}) })
}

func (s *Server) resources(match func([]tag) bool) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		if i.State != terminated && match(i.Tags) {
			ids = append(ids, i.ID)
		}
	}
	for _, v := range s.volumes {
		if match(v.Tags) {
			ids = append(ids, v.ID)
		}
	}
	for _, g := range s.groups {
		if match(g.Tags) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// Requests returns how many requests arrived, and how many of them exceeded a rate limit.
func (s *Server) Requests() (total, throttled int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.calls {
		total += n
	}
	return total, s.throttled
}

// Calls returns the number of requests by action.
func (s *Server) Calls() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.calls)
}

// Changes returns the number of requests that were neither reads nor dry runs, even if they failed.
func (s *Server) Changes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changes
}
