package hetzner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
)

const (
	allCreates = math.MaxInt32
	// reconcileInterval limits the requests that listings add while servers exist.
	reconcileInterval = time.Minute
)

// reconcile updates the managed firewalls, and deletes the firewalls and the SSH key that no server
// uses. A failure does not make the listing unreliable, so it is only logged.
func (p *Provider) reconcile(ctx context.Context, idle bool) {
	if _, recent := p.reconciled.get(p.now(), struct{}{}); recent && !idle {
		return
	}
	p.reconciled.put(p.now(), struct{}{}, struct{}{}, reconcileInterval)
	err := p.reconcileFirewalls(ctx)
	if idle {
		err = errors.Join(err, p.deleteKey(ctx))
	}
	if err != nil && ctx.Err() == nil {
		p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "hetzner could not update its firewalls or SSH key",
			slog.String("error", err.Error()))
	}
}

func (p *Provider) reconcileFirewalls(ctx context.Context) error {
	firewalls, err := p.client.Firewall.AllWithOpts(ctx, hcloud.FirewallListOpts{ListOpts: p.listOpts()})
	errs := []error{err}
	for _, firewall := range firewalls {
		if err := p.reconcileFirewall(ctx, firewall); err != nil {
			errs = append(errs, fmt.Errorf("firewall %s: %w", firewall.Name, err))
		}
	}
	return errors.Join(errs...)
}

// reconcileFirewall also deletes an unused firewall of the installation's other providers, which
// may have been renamed or removed.
func (p *Provider) reconcileFirewall(ctx context.Context, firewall *hcloud.Firewall) error {
	port, err := strconv.Atoi(firewall.Labels[labelPort])
	switch {
	case err != nil || !p.owns(firewall.Labels):
		return nil // not a managed firewall
	case len(firewall.AppliedTo) == 0:
		return p.deleteUnused(func() (*hcloud.Response, error) { return p.client.Firewall.Delete(ctx, firewall) })
	case firewall.Labels[labelProvider] == p.reporter.Name && p.settings.Firewall == firewallManaged:
		return p.syncRules(ctx, firewall, port)
	default:
		return nil
	}
}

func (p *Provider) deleteKey(ctx context.Context) error {
	key, _, err := p.client.SSHKey.GetByName(ctx, p.keyName())
	if err != nil || key == nil || !p.owns(key.Labels) {
		return err
	}
	return p.deleteUnused(func() (*hcloud.Response, error) { return p.client.SSHKey.Delete(ctx, key) })
}

// deleteUnused calls remove unless this provider is creating a server. Another worker's create is
// safe too: either the API refuses to delete the firewall, or it rejects the create, which is repeated.
func (p *Provider) deleteUnused(remove func() (*hcloud.Response, error)) error {
	if !p.creates.TryAcquire(allCreates) {
		return nil
	}
	defer p.creates.Release(allCreates)
	p.attachments.clear()
	if _, err := remove(); !hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeResourceInUse) {
		return err
	}
	return nil
}
