package digitalocean

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/internal/provider/cloudapi"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// keysTTL can be long, because the API refuses a create with a key that has been deleted.
const keysTTL = 10 * time.Minute

// ensureKeys returns at least one key, because DigitalOcean otherwise sets a root password and e-mails it.
func (p *Provider) ensureKeys(ctx context.Context) (chosen []godo.DropletCreateSSHKey, _ error) {
	for i, name := range p.settings.SSHKeys {
		keys, err := p.keysNamed(ctx, name)
		if err == nil && len(keys) != 1 {
			err = providerkit.Permanentf("sshKeys[%d]: the team has %d keys named %q; add or rename one, or remove "+
				"the entry", i, len(keys), name)
		}
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, godo.DropletCreateSSHKey{ID: keys[0].ID})
	}
	if len(chosen) > 0 {
		return chosen, nil
	}
	key, err := p.managedKey(ctx)
	if err != nil {
		return nil, fmt.Errorf("SSH key %s: %w", p.keyName(), sanitize(err, nil))
	}
	return []godo.DropletCreateSSHKey{{ID: key.ID}}, nil
}

// keyName names the managed key. Keys have no labels, so the name is one that no user would choose.
func (p *Provider) keyName() string { return "egressfleet-" + p.installation + "-no-login" }

func (p *Provider) managedKey(ctx context.Context) (*godo.Key, error) {
	keys, err := p.keysNamed(ctx, p.keyName())
	if err != nil {
		return nil, err
	}
	if len(keys) > 0 {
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

// keysNamed may return several keys, since names are not unique.
func (p *Provider) keysNamed(ctx context.Context, name string) ([]godo.Key, error) {
	keys, _, err := allPages(ctx, p.client.Keys.List)
	return slices.DeleteFunc(keys, func(key godo.Key) bool { return key.Name != name }), err
}

// deleteKeys deletes the managed key, unless this provider is creating a Droplet. Another worker's create
// is refused, and then repeated with a new key.
func (p *Provider) deleteKeys(ctx context.Context) error {
	if !p.changes.TryAcquire(maxChanges) {
		return nil
	}
	defer p.changes.Release(maxChanges)
	keys, err := p.keysNamed(ctx, p.keyName())
	for _, key := range keys {
		p.keys.Clear()
		_, deleteErr := p.client.Keys.DeleteByID(ctx, key.ID)
		err = cmp.Or(err, ignoreNotFound(deleteErr))
	}
	return err
}
