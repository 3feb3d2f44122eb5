package digitalocean

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// keysTTL can be long, because the API refuses a create with a key that has been deleted.
const keysTTL = 10 * time.Minute

// ensureKeys returns at least one key, because DigitalOcean otherwise sets a root password and e-mails it.
func (p *Provider) ensureKeys(ctx context.Context) (chosen []godo.DropletCreateSSHKey, _ error) {
	all, err := p.listKeys(ctx)
	if err != nil {
		return nil, err
	}
	for i, name := range p.settings.SSHKeys {
		keys := keysNamed(all, name)
		if len(keys) != 1 {
			return nil, providerkit.Permanentf("sshKeys[%d]: the team has %d keys named %q; add or rename one, or remove "+
				"the entry", i, len(keys), name)
		}
		chosen = append(chosen, godo.DropletCreateSSHKey{ID: keys[0].ID})
	}
	if len(chosen) > 0 {
		return chosen, nil
	}
	key, err := p.managedKey(ctx, all)
	if err != nil {
		return nil, fmt.Errorf("SSH key %s: %w", p.keyName(), sanitize(err, nil))
	}
	return []godo.DropletCreateSSHKey{{ID: key.ID}}, nil
}

// keyName names the managed key. Keys have no labels, so the name is one that no user would choose.
func (p *Provider) keyName() string { return "egressfleet-" + p.installation + "-no-login" }

func (p *Provider) managedKey(ctx context.Context, all []godo.Key) (*godo.Key, error) {
	p.keysSwept.Clear()
	if keys := keysNamed(all, p.keyName()); len(keys) > 0 {
		return &keys[0], nil
	}
	public, err := cloudapi.DiscardedKey()
	if err != nil {
		return nil, err
	}
	key, _, err := p.client.Keys.Create(ctx, &godo.KeyCreateRequest{Name: p.keyName(), PublicKey: public})
	if err == nil && (key == nil || key.ID == 0) {
		err = errNotTheAPI
	}
	return key, err
}

// listKeys must be called sparingly, because the API allows it only 10 times a minute.
func (p *Provider) listKeys(ctx context.Context) ([]godo.Key, error) {
	keys, _, err := allPages(ctx, p.client.Keys.List)
	return keys, err
}

// keysNamed may return several keys, since names are not unique.
func keysNamed(all []godo.Key, name string) []godo.Key {
	return slices.DeleteFunc(slices.Clone(all), func(key godo.Key) bool { return key.Name != name })
}

// sweepKeys deletes the managed key of an installation that has no Droplet. Listings of such an
// installation may come every few seconds, so it looks again only after sweepInterval or a create.
func (p *Provider) sweepKeys(ctx context.Context) error {
	if _, recent := p.keysSwept.Get(p.now(), struct{}{}); recent {
		return nil
	}
	p.keysSwept.Put(p.now(), struct{}{}, struct{}{}, sweepInterval)
	all, err := p.listKeys(ctx)
	if err != nil {
		return err
	}
	_, err = p.deleteKeys(ctx, keysNamed(all, p.keyName()))
	return err
}

// deleteKeys deletes managed keys, unless this provider is creating a Droplet, and returns those that are
// left. Another worker's create is refused, and then repeated with a new key.
func (p *Provider) deleteKeys(ctx context.Context, keys []godo.Key) (left []godo.Key, err error) {
	if !p.changes.TryAcquire(maxChanges) {
		return keys, nil
	}
	defer p.changes.Release(maxChanges)
	for _, key := range keys {
		p.keys.Clear()
		_, deleteErr := p.client.Keys.DeleteByID(ctx, key.ID)
		if ignoreNotFound(deleteErr) != nil {
			left = append(left, key)
			err = cmp.Or(err, deleteErr)
		}
	}
	return left, err
}
