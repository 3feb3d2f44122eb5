package hcloudfake

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// https://docs.hetzner.com/cloud/firewalls/overview#limits
const (
	maxFirewalls          = 50
	maxFirewallsPerServer = 5
	maxRangesPerRule      = 100
	maxEffectiveRules     = 500
)

type firewall struct {
	ID        int64             `json:"id"`
	Name      string            `json:"name"`
	Created   string            `json:"created"`
	Labels    map[string]string `json:"labels"`
	Rules     []rule            `json:"rules"`
	AppliedTo []object          `json:"applied_to"`
}

type rule struct {
	Direction      string   `json:"direction"`
	Protocol       string   `json:"protocol"`
	Port           string   `json:"port"`
	SourceIPs      []string `json:"source_ips"`
	DestinationIPs []string `json:"destination_ips"`
}

// normalize fills the arrays that responses always have, and reports whether the rules are valid.
func (f *firewall) normalize() bool {
	f.Rules = append([]rule{}, f.Rules...)
	effective := 0
	for i, r := range f.Rules {
		f.Rules[i].SourceIPs = append([]string{}, r.SourceIPs...)
		f.Rules[i].DestinationIPs = append([]string{}, r.DestinationIPs...)
		ranges := slices.Concat(r.SourceIPs, r.DestinationIPs)
		effective += len(ranges)
		if len(ranges) == 0 || len(ranges) > maxRangesPerRule || slices.ContainsFunc(ranges, invalidRange) {
			return false
		}
	}
	return effective <= maxEffectiveRules
}

func invalidRange(text string) bool {
	prefix, err := netip.ParsePrefix(text)
	return err != nil || prefix.Masked() != prefix
}

func (s *Server) firewallIndex(id int64) int {
	return slices.IndexFunc(s.firewalls, func(f *firewall) bool { return f.ID == id })
}

func (s *Server) appliedTo(id int64) []object {
	applied := []object{}
	for _, srv := range s.servers {
		for _, f := range srv.Firewalls {
			if f.ID == id && s.attached(srv) {
				applied = append(applied, object{"type": "server", "server": object{"id": srv.id}})
			}
		}
	}
	return applied
}

func (s *Server) listFirewalls(r request) response {
	var found []*firewall
	for _, f := range s.firewalls {
		if matches(r, f.Name, f.Labels) {
			f.AppliedTo = s.appliedTo(f.ID)
			found = append(found, f)
		}
	}
	return list(s, r, "firewalls", found)
}

func (s *Server) createFirewall(r request) response {
	f := new(firewall)
	switch {
	case json.Unmarshal(r.Payload, f) != nil:
		return badJSON()
	case !f.normalize():
		return invalidInput("rules", "invalid rules")
	case labelProblem(f.Labels) != "":
		return invalidInput("labels", labelProblem(f.Labels))
	case slices.ContainsFunc(s.firewalls, func(other *firewall) bool { return other.Name == f.Name }):
		return nameTaken("firewall")
	case len(s.firewalls) >= maxFirewalls:
		return apiError{http.StatusForbidden, "resource_limit_exceeded", "firewall limit reached"}.response()
	}
	f.ID, f.Created, f.Labels, f.AppliedTo = s.nextID(), restfake.Timestamp(s.opts.Now()), nonNil(f.Labels), []object{}
	s.firewalls = append(s.firewalls, f)
	return restfake.JSON(http.StatusCreated, object{"firewall": f, "actions": s.rulesSet(f)})
}

func (s *Server) rulesSet(f *firewall) []*action {
	a := s.newAction("set_firewall_rules", resource{f.ID, "firewall"})
	s.finish(a, Failure{})
	return []*action{a}
}

func (s *Server) setRules(r request) response {
	var update firewall
	i := s.firewallIndex(r.ID())
	switch {
	case i < 0:
		return notFound("firewall")
	case json.Unmarshal(r.Payload, &update) != nil:
		return badJSON()
	case !update.normalize():
		return invalidInput("rules", "invalid rules")
	}
	s.firewalls[i].Rules = update.Rules
	return restfake.JSON(http.StatusCreated, object{"actions": s.rulesSet(s.firewalls[i])})
}

func (s *Server) deleteFirewall(r request) response {
	i := s.firewallIndex(r.ID())
	switch {
	case i < 0:
		return notFound("firewall")
	case len(s.appliedTo(r.ID())) > 0:
		return apiError{http.StatusUnprocessableEntity, "resource_in_use", "firewall is still in use"}.response()
	}
	s.firewalls = slices.Delete(s.firewalls, i, i+1)
	return restfake.JSON(http.StatusNoContent, nil)
}

// Admits reports whether source can open a TCP connection to a port of the named server. A server
// without a firewall is open. Port ranges are not supported.
func (s *Server) Admits(name, source string, port int) bool {
	defer s.lock()()
	srv := s.byName(name)
	if srv == nil {
		return false
	}
	covers := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(netip.MustParseAddr(source)) }
	for _, f := range srv.Firewalls {
		for _, r := range s.firewalls[s.firewallIndex(f.ID)].Rules {
			if r.Direction == "in" && r.Protocol == "tcp" && r.Port == strconv.Itoa(port) &&
				slices.ContainsFunc(r.SourceIPs, covers) {
				return true
			}
		}
	}
	return len(srv.Firewalls) == 0
}
