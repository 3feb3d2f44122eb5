package hetzner

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const maxRangesPerRule = 100

// firewallIDs returns the configured firewalls and the managed one.
func (p *Provider) firewallIDs(ctx context.Context, port int, ranges []netip.Prefix) (ids []int64, _ error) {
	for i, name := range p.settings.Firewalls {
		firewall, _, err := p.client.Firewall.GetByName(ctx, name)
		if err != nil {
			return nil, err
		}
		if firewall == nil {
			return nil, providerkit.Permanentf("firewalls[%d]: the project has no firewall named %q; "+
				"add it or remove the entry", i, name)
		}
		ids = append(ids, firewall.ID)
	}
	if p.settings.Firewall == cloudapi.FirewallManual {
		return ids, nil
	}
	id, err := p.ensureFirewall(ctx, port, ranges)
	if err != nil {
		return nil, fmt.Errorf("firewall %s: %w", p.firewallName(port), err)
	}
	return append(ids, id), nil
}

func (p *Provider) firewallName(port int) string {
	return cloudapi.FirewallName(p.installation, p.reporter.Name, port)
}

func (p *Provider) ensureFirewall(ctx context.Context, port int, ranges []netip.Prefix) (int64, error) {
	create := func(ctx context.Context, name string) (*hcloud.Firewall, error) {
		labels := p.sharedLabels()
		labels[labelProvider], labels[labelPort] = p.reporter.Name, strconv.Itoa(port)
		result, _, err := p.client.Firewall.Create(ctx,
			hcloud.FirewallCreateOpts{Name: name, Labels: labels, Rules: rules(port, ranges)})
		return result.Firewall, err
	}
	firewall, err := getOrCreate(ctx, p.firewallName(port), p.client.Firewall.GetByName, create)
	switch {
	case err != nil:
		return 0, err
	case !p.owns(firewall.Labels):
		return 0, providerkit.Permanentf("it is not this installation's; rename it")
	}
	return firewall.ID, p.syncRules(ctx, firewall, port)
}

// rules has no outbound rule, which leaves all outbound traffic allowed.
func rules(port int, all []netip.Prefix) (rules []hcloud.FirewallRule) {
	for ranges := range slices.Chunk(all, maxRangesPerRule) {
		rule := hcloud.FirewallRule{
			Direction: hcloud.FirewallRuleDirectionIn, Protocol: hcloud.FirewallRuleProtocolTCP,
			Port: new(strconv.Itoa(port)),
		}
		for _, r := range ranges {
			mask := net.CIDRMask(r.Bits(), r.Addr().BitLen())
			rule.SourceIPs = append(rule.SourceIPs, net.IPNet{IP: r.Addr().AsSlice(), Mask: mask})
		}
		rules = append(rules, rule)
	}
	return rules
}

// syncRules replaces the rules of a managed firewall unless they admit exactly the current ranges. The caller has held
// p.lookup since before it read firewall.
func (p *Provider) syncRules(ctx context.Context, firewall *hcloud.Firewall, port int) error {
	p.settings.ranges.Saw(firewall.Name, sourcesOf(firewall.Rules))
	ranges, err := cloudapi.IPv4Ranges(p.settings.ranges)
	if err != nil {
		return err
	}
	want := rules(port, ranges)
	if slices.Equal(flatten(firewall.Rules), flatten(want)) {
		return nil
	}
	p.attachments.Clear()
	if _, _, err := p.client.Firewall.SetRules(ctx, firewall, hcloud.FirewallSetRulesOpts{Rules: want}); err != nil {
		return sanitize(err, nil)
	}
	p.settings.ranges.Saw(firewall.Name, sourcesOf(want))
	return nil
}

func sourcesOf(rules []hcloud.FirewallRule) (sources []string) {
	for _, rule := range rules {
		for _, r := range rule.SourceIPs {
			sources = append(sources, r.String())
		}
	}
	return sources
}

// flatten returns rules in a form that does not depend on their order or grouping.
func flatten(rules []hcloud.FirewallRule) (flat []string) {
	for _, rule := range rules {
		port := ""
		if rule.Port != nil {
			port = *rule.Port
		}
		for _, r := range slices.Concat(rule.SourceIPs, rule.DestinationIPs) {
			flat = append(flat, fmt.Sprintf("%s %s %s %s", rule.Direction, rule.Protocol, port, r.String()))
		}
	}
	slices.Sort(flat)
	return flat
}
