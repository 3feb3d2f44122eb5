package ceiling

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// backend is a cloud that lists a new instance only after a lag, and takes its time to delete one. An instance's ID is
// its UID.
type backend struct {
	lag, deleteTime time.Duration

	mu        sync.Mutex
	instances map[string]*instance
	peak      int
	listings  int
	// createErr fails each create, after making its instance if the error is transient.
	createErr error
	listErr   error
	getErr    error
	unread    []string // IDs that listings omit
	pending   []string
}

type instance struct{ createdAt, goneAt time.Time }

func newBackend(existing ...string) *backend {
	b := &backend{lag: 40 * time.Second, deleteTime: 20 * time.Second, instances: map[string]*instance{}}
	for _, uid := range existing {
		b.instances[uid] = new(instance)
	}
	return b
}

func failure(class providers.Class, op string) error {
	return providers.Wrap(class, op, "cloud", "", errors.New("injected"))
}

// lock also ends the deletions that are due.
func (b *backend) lock() (unlock func()) {
	b.mu.Lock()
	maps.DeleteFunc(b.instances, func(_ string, i *instance) bool {
		return !i.goneAt.IsZero() && !time.Now().Before(i.goneAt)
	})
	return b.mu.Unlock
}

func (b *backend) Create(_ context.Context, req providers.CreateRequest) (string, error) {
	defer b.lock()()
	mayCreate := b.createErr == nil || errors.Is(b.createErr, providers.ErrTransient)
	if mayCreate && b.instances[req.UID] == nil {
		b.instances[req.UID] = &instance{createdAt: time.Now()}
		b.peak = max(b.peak, len(b.instances))
	}
	if b.createErr != nil {
		return "", b.createErr
	}
	return req.UID, nil
}

func (b *backend) isVisible(id string) bool {
	i := b.instances[id]
	return i != nil && (time.Since(i.createdAt) >= b.lag || !i.goneAt.IsZero())
}

func (b *backend) Get(_ context.Context, id string) (*providers.Instance, error) {
	defer b.lock()()
	switch {
	case b.getErr != nil:
		return nil, b.getErr
	case !b.isVisible(id):
		return nil, failure(providers.ErrNotFound, providers.OpGet)
	default:
		return &providers.Instance{ID: id, UID: id}, nil
	}
}

func (b *backend) Delete(_ context.Context, id string) error {
	defer b.lock()()
	if i := b.instances[id]; i != nil && i.goneAt.IsZero() {
		i.goneAt = time.Now().Add(b.deleteTime)
	}
	return nil
}

func (b *backend) vanish(id string) {
	defer b.lock()()
	delete(b.instances, id)
}

func (b *backend) ListByTag(context.Context) ([]providers.Instance, error) {
	panic("Inventory comes first")
}

func (b *backend) Inventory(ctx context.Context) (providers.Inventory, error) {
	defer b.lock()()
	if !upkeep.IsSkipped(ctx) {
		panic("a count must not change the firewalls")
	}
	b.listings++
	all := providers.Inventory{Omitted: slices.Concat(b.unread, b.pending), Pending: b.pending}
	for id := range b.instances {
		if b.isVisible(id) && !slices.Contains(b.unread, id) {
			all.Instances = append(all.Instances, providers.Instance{ID: id, UID: id})
		}
	}
	return all, b.listErr
}
