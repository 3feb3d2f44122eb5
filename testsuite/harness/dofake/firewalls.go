package dofake

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

type firewallSpec struct {
	Name       string   `json:"name"`
	Inbound    []rule   `json:"inbound_rules"`
	Outbound   []rule   `json:"outbound_rules"`
	DropletIDs []int64  `json:"droplet_ids"`
	Tags       []string `json:"tags"`
}

type firewall struct {
	firewallSpec
	id               string
	created, updated time.Time
	previous         firewallSpec // in force until the last update has been applied
}

type rule struct {
	Protocol     string `json:"protocol"`
	Ports        string `json:"ports"`
	Sources      peers  `json:"sources,omitzero"`
	Destinations peers  `json:"destinations,omitzero"`
}

type peers struct {
	Addresses []string `json:"addresses,omitempty"`
	Tags      []string `json:"tags,omitempty"`
}

// The limits are from https://docs.digitalocean.com/products/networking/firewalls/details/limits/.
const (
	maxFirewallDroplets = 10
	maxFirewallTags     = 5
	maxFirewallRules    = 50
)

var firewallNameRE = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.-]+$`)

// portRange returns the ports of a rule, or an empty range if they are malformed.
func (r rule) portRange() (first, last int) {
	if r.Ports == "0" || r.Ports == "all" || r.Protocol == "icmp" {
		return 1, 65535
	}
	from, to, isRange := strings.Cut(r.Ports, "-")
	first, _ = strconv.Atoi(from)
	if last = first; isRange {
		last, _ = strconv.Atoi(to)
	}
	if first < 1 || last > 65535 {
		return 1, 0
	}
	return first, last
}

// prefixes returns the addresses of a rule. A malformed one is not valid.
func (r rule) prefixes() (all []netip.Prefix) {
	for _, text := range slices.Concat(r.Sources.Addresses, r.Destinations.Addresses) {
		prefix, _ := netip.ParsePrefix(text)
		if address, err := netip.ParseAddr(text); err == nil {
			prefix = netip.PrefixFrom(address, address.BitLen())
		}
		all = append(all, prefix)
	}
	return all
}

func (r rule) invalid() bool {
	first, last := r.portRange()
	return first > last || !slices.Contains([]string{"tcp", "udp", "icmp"}, r.Protocol) ||
		slices.Contains(r.prefixes(), netip.Prefix{})
}

func (s *Server) firewallProblem(spec firewallSpec) string {
	rules := slices.Concat(spec.Inbound, spec.Outbound)
	for _, tag := range spec.Tags {
		if !slices.Contains(s.tags, tag) {
			return "tag " + tag + " does not exist"
		}
	}
	switch {
	case !firewallNameRE.MatchString(spec.Name):
		return "invalid name"
	case len(rules) == 0:
		return "must have at least one rule"
	case s.opts.RefuseZeroPorts && slices.ContainsFunc(rules, func(r rule) bool { return r.Ports == "0" }):
		return "You must specify a positive value for ports."
	case slices.ContainsFunc(rules, rule.invalid):
		return "invalid protocol, ports or address"
	case len(rules) > maxFirewallRules, len(spec.Tags) > maxFirewallTags, len(spec.DropletIDs) > maxFirewallDroplets:
		return "too many rules, tags or droplets"
	}
	return ""
}

// writeFirewall replaces all of f by the request. The 409 and 422 are from users' reports.
func (s *Server) writeFirewall(r request, f *firewall, status int) response {
	var spec firewallSpec
	switch {
	case json.Unmarshal(r.Payload, &spec) != nil:
		return badJSON()
	case len(spec.Tags) > 0 && !s.permits("tag:create tag:read"):
		return forbidden()
	case s.firewallProblem(spec) != "":
		return unprocessable(s.firewallProblem(spec))
	case slices.ContainsFunc(s.firewalls, func(other *firewall) bool { return other != f && other.Name == spec.Name }):
		return apiError(http.StatusConflict, "conflict", "duplicate name")
	}
	if s.applied(f.updated) {
		f.previous = f.firewallSpec
	}
	f.firewallSpec, f.updated = spec, s.opts.Now()
	return restfake.JSON(status, object{"firewall": s.renderFirewall(f)})
}

func (s *Server) createFirewall(r request) response {
	f := &firewall{id: fmt.Sprintf("00000000-0000-4000-8000-%012d", s.nextID()), created: s.opts.Now()}
	out := s.writeFirewall(r, f, http.StatusAccepted)
	if out.Status == http.StatusAccepted {
		s.firewalls = append(s.firewalls, f)
	}
	return out
}

func (s *Server) firewallIndex(r request) int {
	return slices.IndexFunc(s.firewalls, func(f *firewall) bool { return f.id == r.PathValue("id") })
}

func (s *Server) updateFirewall(r request) response {
	i := s.firewallIndex(r)
	if i < 0 {
		return notFound()
	}
	return s.writeFirewall(r, s.firewalls[i], http.StatusOK)
}

// deleteFirewall does not refuse a firewall that is in use: the description lists no such error.
func (s *Server) deleteFirewall(r request) response {
	i := s.firewallIndex(r)
	if i < 0 {
		return notFound()
	}
	s.firewalls = slices.Delete(s.firewalls, i, i+1)
	return noContent()
}

// listFirewalls lists all firewalls or those of one Droplet. It is open whether the second includes
// a firewall that has not reached the Droplet yet; here it does.
func (s *Server) listFirewalls(r request) response {
	found := s.firewalls
	if r.PathValue("id") != "" {
		d := s.byID(r.ID())
		if d == nil {
			return notFound()
		}
		found = filter(found, func(f *firewall) bool { return f.selects(d) })
	}
	return list(r, "firewalls", found, s.renderFirewall)
}

func (spec firewallSpec) selects(d *droplet) bool {
	return slices.Contains(spec.DropletIDs, d.id) ||
		slices.ContainsFunc(spec.Tags, func(tag string) bool { return slices.Contains(d.tags, tag) })
}

// applied reports whether a change has had the time to reach the firewalls.
func (s *Server) applied(change time.Time) bool {
	return !s.opts.Now().Before(change.Add(s.opts.FirewallDelay))
}

func (s *Server) renderFirewall(f *firewall) object {
	status, pending := "succeeded", []object{}
	for _, d := range s.visible() {
		if f.selects(d) && (!s.applied(f.updated) || !s.applied(d.tagged)) {
			status, pending = "waiting", append(pending, object{"droplet_id": d.id, "removing": false, "status": "waiting"})
		}
	}
	// "0" is how the API shows all ports.
	render := func(rules []rule) []rule {
		rules = append([]rule{}, rules...)
		for i, r := range rules {
			if first, last := r.portRange(); first == 1 && last == 65535 {
				rules[i].Ports = "0"
			}
		}
		return rules
	}
	return object{
		"id": f.id, "name": f.Name, "status": status, "created_at": restfake.Timestamp(f.created),
		"pending_changes": pending, "inbound_rules": render(f.Inbound), "outbound_rules": render(f.Outbound),
		"droplet_ids": append([]int64{}, f.DropletIDs...), "tags": append([]string{}, f.Tags...),
	}
}

// Admits reports whether the named Droplet accepts TCP from source. It is open until a firewall has
// reached it.
func (s *Server) Admits(name, source string, port int) bool {
	return s.passes(name, func(f firewallSpec) []rule { return f.Inbound }, packet{"tcp", source, port})
}

// Reaches reports whether the named Droplet may send "tcp" or "udp" to destination. A firewall blocks
// whatever no outbound rule allows.
func (s *Server) Reaches(name, protocol, destination string, port int) bool {
	return s.passes(name, func(f firewallSpec) []rule { return f.Outbound }, packet{protocol, destination, port})
}

type packet struct {
	protocol, peer string
	port           int
}

func (p packet) matches(r rule) bool {
	first, last := r.portRange()
	covers := func(prefix netip.Prefix) bool { return prefix.Contains(netip.MustParseAddr(p.peer)) }
	return r.Protocol == p.protocol && first <= p.port && p.port <= last && slices.ContainsFunc(r.prefixes(), covers)
}

func (s *Server) passes(name string, rules func(firewallSpec) []rule, p packet) bool {
	defer s.lock()()
	d, protected := s.byName(name), false
	if d == nil {
		return false
	}
	for _, f := range s.firewalls {
		inForce := f.previous
		if s.applied(f.updated) {
			inForce = f.firewallSpec
		}
		if inForce.selects(d) && s.applied(d.tagged) {
			if slices.ContainsFunc(rules(inForce), p.matches) {
				return true
			}
			protected = true
		}
	}
	return !protected
}
