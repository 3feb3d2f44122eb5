package poolrollouts

import (
	"context"
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// provider is the API of one of the backend's providers.
type provider struct {
	*backend
	name string
}

// Create fails while the provider is down.
func (p provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.check(providers.OpCreate, ""); err != nil {
		return "", err
	}
	return p.addInstance(ctx, p.name, req)
}

// Get fails while the provider is down. Afterwards it shows a dead instance as running.
func (p provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.check(providers.OpGet, id); err != nil {
		return nil, err
	}
	return p.Provider.Get(ctx, id)
}

// Delete fails while the provider is down.
func (p provider) Delete(ctx context.Context, id string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.check(providers.OpDelete, id); err != nil {
		return err
	}
	return p.removeInstance(ctx, id)
}

// check refuses a call while the provider is down, and records that. The caller holds the lock.
func (p provider) check(op, id string) error {
	if !p.down || p.name != lostProvider {
		return nil
	}
	if i := p.find(id); i != nil {
		i.Refused = true
	}
	return providers.Wrap(providers.ErrTransient, op, p.name, id, errors.New("the API is down"))
}

// loseProvider takes down the API of lostProvider and kills its proxies. It returns when it did.
func (b *backend) loseProvider() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down = true
	now := time.Now()
	for _, i := range b.instances {
		if i.Provider == lostProvider && i.Gone.IsZero() {
			i.Died = now
			b.closePort(i)
		}
	}
	return now
}

// restoreProvider brings back the API, but not the proxies. It returns when it did.
func (b *backend) restoreProvider() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down = false
	return time.Now()
}
