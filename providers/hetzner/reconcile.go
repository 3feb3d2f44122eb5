package hetzner

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
)

const (
	allCreates = math.MaxInt32
	// reconcileInterval limits the requests that listings add while servers exist.
	reconcileInterval = time.Minute
)

// reconcile updates the managed firewalls, and deletes the firewalls and the SSH key that no server
// uses. A failure does not make the listing unreliable, so it is only logged.
func (p *Provider) reconcile(ctx context.Context, idle bool) {
	if _, recent := p.reconciled.Get(p.now(), struct{}{}); recent && !idle {
		return
	}
	p.reconciled.Put(p.now(), struct{}{}, struct{}{}, reconcileInterval)
	err := p.reconcileFirewalls(ctx)
	if idle {
		err = errors.Join(err, p.deleteKey(ctx))
	}
	if err != nil && ctx.Err() == nil {
		p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "hetzner could not update its firewalls or SSH key",
			slog.String("error", err.Error()))
	}
}

// reconcileFirewalls also deletes an unused firewall of the installation's other providers, which
// may have been renamed or removed. That does not need the source ranges, so "down" can do it
// without knowing this machine's address.
func (p *Provider) reconcileFirewalls(ctx context.Context) error {
	return p.eachFirewall(ctx, func(firewall *hcloud.Firewall, port int) error {
		if len(firewall.AppliedTo) == 0 {
			return p.deleteUnused(func() (*hcloud.Response, error) { return p.client.Firewall.Delete(ctx, firewall) })
		}
		if err := p.syncIfOwn(ctx, firewall, port); !errors.Is(err, providers.ErrSourceRangesUnknown) {
			return err
		}
		return nil
	})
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
	p.attachments.Clear()
	if _, err := remove(); !hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeResourceInUse) {
		return err
	}
	return nil
}
