package fake

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
)

// remove deletes an instance and its volume, and waits if the profile requires it.
func (p *Provider) remove(ctx context.Context, id string) error {
	loc, name := p.splitID(id)
	_, err := call(ctx, p, request{method: "instances.delete", location: loc, name: name}, func() (any, error) {
		return nil, p.beginDelete(id)
	})
	if err != nil {
		return err
	}
	if err := p.removeVolumeOf(ctx, id); err != nil {
		return err
	}
	if p.profile.DeleteReturn == providers.DeleteReturnsEarly {
		return nil
	}
	return p.await(ctx, id, func(i *instance) (bool, error) { return i == nil, nil })
}

// beginDelete removes the instance or sets Deleting. The caller holds the lock.
func (p *Provider) beginDelete(id string) error {
	i, ok := p.instances[id]
	slow := p.pollsPerStep > 0 || p.profile.DeleteReturn == providers.DeleteReturnsEarly
	switch {
	case !ok:
	case i.locked:
		return errLocked(i.name)
	case slow && i.failed == nil:
		if !i.Deleting {
			i.Deleting, i.polls = true, 0
		}
	default:
		p.drop(i)
	}
	return nil
}

// removeVolumeOf removes the volume of id, unless it will be deleted by cascade or belongs to a
// newer instance.
func (p *Provider) removeVolumeOf(ctx context.Context, id string) error {
	loc, name := p.splitID(id)
	p.mu.Lock()
	i := p.findByName(loc, name)
	v, ok := p.volumes[loc+"/"+name]
	keep := !ok || v.ID != id || i != nil && (i.cascade || i.ID != id)
	p.mu.Unlock()
	if keep {
		return nil
	}
	return p.removeVolume(ctx, loc, name, providers.Holder{UID: v.UID, Installation: v.Installation})
}
