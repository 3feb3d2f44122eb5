package hetzner

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// attachmentsTTL bounds how long new servers get a firewall whose rules were not verified.
const attachmentsTTL = time.Minute

// attachments are the IDs of the firewalls and SSH keys of a new server.
type attachments struct {
	firewalls, keys []int64
	ranges          []netip.Prefix // that the managed firewall admitted
}

func (a attachments) equal(b attachments) bool {
	return slices.Equal(a.firewalls, b.firewalls) && slices.Equal(a.keys, b.keys)
}

func (p *Provider) attachmentsFor(ctx context.Context, port int) (a attachments, err error) {
	if err := p.lookup.Acquire(ctx, 1); err != nil {
		return a, err
	}
	defer p.lookup.Release(1)
	if a.ranges, err = cloudapi.IPv4Ranges(p.settings.ranges); err != nil {
		return a, err
	}
	if cached, ok := p.attachments.Get(p.now(), port); ok && slices.Equal(cached.ranges, a.ranges) {
		return cached, nil
	}
	if a.keys, err = p.keyIDs(ctx); err != nil {
		return a, err
	}
	if a.firewalls, err = p.firewallIDs(ctx, port, a.ranges); err != nil {
		return a, err
	}
	p.attachments.Put(p.now(), port, a, attachmentsTTL)
	return a, nil
}

// keyIDs returns at least one key, because Hetzner otherwise sets a root password and e-mails it.
func (p *Provider) keyIDs(ctx context.Context) (ids []int64, _ error) {
	for i, name := range p.settings.SSHKeys {
		key, _, err := p.client.SSHKey.GetByName(ctx, name)
		if err != nil {
			return nil, err
		}
		if key == nil {
			return nil, providerkit.Permanentf("sshKeys[%d]: the project has no key named %q; add it or remove the entry",
				i, name)
		}
		ids = append(ids, key.ID)
	}
	if len(ids) > 0 {
		return ids, nil
	}
	name := p.keyName()
	key, err := getOrCreate(ctx, name, p.client.SSHKey.GetByName, p.createKey)
	switch {
	case err != nil:
		return nil, fmt.Errorf("SSH key %s: %w", name, err)
	case !p.owns(key.Labels):
		return nil, providerkit.Permanentf("the SSH key %s is not this installation's; rename it, or set sshKeys", name)
	}
	return []int64{key.ID}, nil
}

func (p *Provider) keyName() string { return "egressfleet-" + p.installation }

// createKey uploads a new public key and discards the private one.
func (p *Provider) createKey(ctx context.Context, name string) (*hcloud.SSHKey, error) {
	public, err := cloudapi.DiscardedKey()
	if err != nil {
		return nil, err
	}
	key, _, err := p.client.SSHKey.Create(ctx,
		hcloud.SSHKeyCreateOpts{Name: name, PublicKey: public, Labels: p.sharedLabels()})
	return key, err
}

// getOrCreate returns the named resource, which another worker may create at the same time.
func getOrCreate[T any](
	ctx context.Context, name string,
	get func(context.Context, string) (*T, *hcloud.Response, error), create func(context.Context, string) (*T, error),
) (*T, error) {
	found, _, err := get(ctx, name)
	if err != nil || found != nil {
		return found, err
	}
	created, createErr := create(ctx, name)
	if codeOf(createErr) != hcloud.ErrorCodeUniquenessError {
		return created, sanitize(createErr, nil)
	}
	if found, _, err = get(ctx, name); err == nil && found == nil {
		err = createErr
	}
	return found, err
}
