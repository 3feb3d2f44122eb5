package hetzner

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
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
	return p.eachFirewall(ctx, func(firewall *hcloud.Firewall, port int) error {
		return p.syncIfOwn(ctx, firewall, port)
	})
}

// eachFirewall calls visit, with p.lookup held, for every managed firewall of the installation.
func (p *Provider) eachFirewall(ctx context.Context, visit func(firewall *hcloud.Firewall, port int) error) error {
	if err := p.lookup.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.lookup.Release(1)
	firewalls, err := allPages(func(opts hcloud.ListOpts) ([]*hcloud.Firewall, *hcloud.Response, error) {
		opts.LabelSelector = p.selector()
		return p.client.Firewall.List(ctx, hcloud.FirewallListOpts{ListOpts: opts})
	})
	errs := []error{err}
	for _, firewall := range firewalls {
		port, err := strconv.Atoi(firewall.Labels[labelPort])
		if err != nil || !p.owns(firewall.Labels) {
			continue
		}
		if err := visit(firewall, port); err != nil {
			errs = append(errs, fmt.Errorf("firewall %s: %w", firewall.Name, err))
		}
	}
	return errors.Join(errs...)
}

// syncIfOwn updates a firewall unless it is another provider's.
func (p *Provider) syncIfOwn(ctx context.Context, firewall *hcloud.Firewall, port int) error {
	if firewall.Labels[labelProvider] != p.reporter.Name || p.settings.Firewall != cloudapi.FirewallManaged {
		return nil
	}
	return p.syncRules(ctx, firewall, port)
}
