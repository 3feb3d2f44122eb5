package digitalocean

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// SourceRanges returns the clients that the managed firewalls admit, or nil with firewall: manual.
func (p *Provider) SourceRanges() *providers.SourceRanges {
	if p.settings.Firewall != cloudapi.FirewallManaged {
		return nil
	}
	return p.settings.ranges
}

// SyncFirewall makes this provider's managed firewalls admit exactly the current source ranges. It
// creates and deletes none, and fails without a request while this machine's address is unknown.
func (p *Provider) SyncFirewall(ctx context.Context) error {
	if _, err := cloudapi.IPv4Ranges(p.settings.ranges); err != nil || p.SourceRanges() == nil {
		return err
	}
	return p.withFirewalls(ctx, func(firewalls []godo.Firewall) (err error) {
		for _, f := range firewalls {
			err = cmp.Or(err, p.syncIfOwn(ctx, firewalls, f.Name))
		}
		return sanitize(err, nil)
	})
}

// firewallName names the managed firewall of a port, and the tag by which it selects its Droplets.
func (p *Provider) firewallName(port int) string {
	return cloudapi.FirewallName(p.installation, p.reporter.Name, port)
}

var firewallNameRE = regexp.MustCompile(`^egressfleet-(.+)-(\d+)-[0-9a-f]+$`)

// parseFirewall returns a zero port unless name is that of a managed firewall of the installation.
// Firewalls have no labels, so the hash in the name is the only mark.
func (p *Provider) parseFirewall(name string) (provider string, port int) {
	if match := firewallNameRE.FindStringSubmatch(name); match != nil {
		if port, _ := strconv.Atoi(match[2]); cloudapi.FirewallName(p.installation, match[1], port) == name {
			return match[1], port
		}
	}
	return "", 0
}

func (p *Provider) ownsFirewall(name string) bool {
	_, port := p.parseFirewall(name)
	return port != 0
}

// withFirewalls calls use with all of the team's firewalls, and with p.shared held.
func (p *Provider) withFirewalls(ctx context.Context, use func([]godo.Firewall) error) error {
	if err := p.shared.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.shared.Release(1)
	firewalls, _, err := allPages(ctx, p.client.Firewalls.List)
	if err != nil {
		return err
	}
	return use(firewalls)
}

// ensureFirewalls makes sure that a new Droplet's tags put it behind a firewall.
func (p *Provider) ensureFirewalls(ctx context.Context, port int) error {
	return p.withFirewalls(ctx, func(firewalls []godo.Firewall) error {
		for i, tag := range p.settings.FirewallTags {
			if !selects(firewalls, tag) {
				return providerkit.Permanentf("firewallTags[%d]: no firewall selects the tag %q; add it to one, "+
					"or remove the entry", i, tag)
			}
		}
		return p.syncIfOwn(ctx, firewalls, p.firewallName(port))
	})
}

func selects(firewalls []godo.Firewall, tag string) bool {
	return slices.ContainsFunc(firewalls, func(f godo.Firewall) bool { return slices.Contains(f.Tags, tag) })
}

// syncIfOwn creates or corrects the named firewall, if it is one that this provider manages. The reference does not
// promise that names are unique, so it corrects all of that name.
func (p *Provider) syncIfOwn(ctx context.Context, firewalls []godo.Firewall, name string) error {
	provider, port := p.parseFirewall(name)
	if provider != p.reporter.Name || p.SourceRanges() == nil {
		return nil
	}

	named := slices.DeleteFunc(slices.Clone(firewalls), func(f godo.Firewall) bool { return f.Name != name })
	for _, f := range named {
		p.settings.ranges.Saw(f.ID, sourcesOf(f.InboundRules))
	}

	want, err := p.firewallRequest(name, port)
	if err != nil {
		return err
	}
	outdated := slices.DeleteFunc(slices.Clone(named), func(f godo.Firewall) bool {
		return slices.Equal(f.Tags, want.Tags) &&
			slices.Equal(flatten(f.InboundRules, f.OutboundRules), flatten(want.InboundRules, want.OutboundRules))
	})

	if len(named) == 0 || len(outdated) > 0 {
		_, _, err = p.client.Tags.Create(ctx, &godo.TagCreateRequest{Name: name}) // a firewall's tags must exist
	}
	if err == nil && len(named) == 0 {
		_, _, err = p.client.Firewalls.Create(ctx, want)
	}
	for _, f := range outdated {
		if err == nil {
			_, _, err = p.client.Firewalls.Update(ctx, f.ID, want)
		}
	}
	if err != nil {
		return fmt.Errorf("firewall %s: %w", name, sanitize(err, nil))
	}

	for _, f := range outdated {
		p.settings.ranges.Saw(f.ID, sourcesOf(want.InboundRules))
	}
	return nil
}

func sourcesOf(rules []godo.InboundRule) (sources []string) {
	for _, rule := range rules {
		if rule.Sources != nil {
			sources = append(sources, rule.Sources.Addresses...)
		}
	}
	return sources
}

// allPorts avoids the documented "0", which users report that the API has refused in requests. An ICMP
// rule would need that "0", and a proxy needs no such rule.
const allPorts = "1-65535"

func (p *Provider) firewallRequest(name string, port int) (*godo.FirewallRequest, error) {
	ranges, err := cloudapi.IPv4Ranges(p.settings.ranges)
	clients := new(godo.Sources)
	for _, r := range ranges {
		clients.Addresses = append(clients.Addresses, r.String())
	}
	request := &godo.FirewallRequest{
		Name: name, Tags: []string{name},
		InboundRules: []godo.InboundRule{{Protocol: "tcp", PortRange: strconv.Itoa(port), Sources: clients}},
	}
	for _, protocol := range []string{"tcp", "udp"} { // without rules, nothing may leave
		request.OutboundRules = append(request.OutboundRules, godo.OutboundRule{
			Protocol: protocol, PortRange: allPorts, Destinations: &godo.Destinations{Addresses: []string{"0.0.0.0/0"}},
		})
	}
	return request, err
}

// flatten returns rules in a form that does not depend on their order, grouping or spelling.
func flatten(in []godo.InboundRule, out []godo.OutboundRule) (flat []string) {
	add := func(rule string, action godo.FirewallRuleAction, peers *godo.Sources) {
		s := cmp.Or(peers, new(godo.Sources))
		others := len(s.Tags) + len(s.DropletIDs) + len(s.LoadBalancerUIDs) + len(s.KubernetesIDs)
		for _, address := range slices.Concat(s.Addresses, slices.Repeat([]string{"other"}, others)) {
			flat = append(flat, fmt.Sprintln(rule, cmp.Or(action, "allow"), strings.TrimSuffix(address, "/32")))
		}
	}
	for _, r := range in {
		add("in "+r.Protocol+" "+portsOf(r.PortRange), r.Action, r.Sources)
	}
	for _, r := range out {
		add("out "+r.Protocol+" "+portsOf(r.PortRange), r.Action, (*godo.Sources)(r.Destinations))
	}
	slices.Sort(flat)
	return flat
}

// portsOf returns one spelling for all ports, which the API may report in another than it was sent.
func portsOf(portRange string) string {
	if portRange == "0" || portRange == "all" {
		return allPorts
	}
	return portRange
}
