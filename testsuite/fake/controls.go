package fake

import (
	"maps"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// The methods in this file inspect or change the backend out of band. They ignore unknown IDs.

// Lose removes an instance, as if it were deleted manually.
func (p *Provider) Lose(id string) {
	p.update(id, p.drop)
}

// SetState sets the backend's state, which may be one the provider does not know. Running
// assigns an address if needed, and any other state clears it.
func (p *Provider) SetState(id string, state providers.State) {
	p.update(id, func(i *instance) {
		switch {
		case state != providers.StateRunning:
			i.State, i.IP, i.neverStarted = state, "", false
		case i.IP == "":
			p.start(i)
		default:
			i.State = state
		}
		i.ipDiscovered = true
	})
}

// SetReason sets the reason for the instance's state.
func (p *Provider) SetReason(id, reason string) {
	p.update(id, func(i *instance) { i.Reason = reason })
}

// SetCreatedAt sets the creation time. The zero time means unknown.
func (p *Provider) SetCreatedAt(id string, createdAt time.Time) {
	p.update(id, func(i *instance) { i.CreatedAt = createdAt })
}

// SetDeleting sets the instance's Deleting flag.
func (p *Provider) SetDeleting(id string, deleting bool) {
	p.update(id, func(i *instance) { i.Deleting = deleting })
}

// SetIP moves a running instance to another address.
func (p *Provider) SetIP(id, ip string) {
	p.update(id, func(i *instance) { i.IP = ip })
}

// Hide hides an instance from Get and ListByTag, simulating eventual consistency. Create still
// finds it.
func (p *Provider) Hide(id string) { p.update(id, func(i *instance) { i.hidden = true }) }

// Show undoes Hide.
func (p *Provider) Show(id string) { p.update(id, func(i *instance) { i.hidden = false }) }

// Finish completes provisioning and address discovery.
func (p *Provider) Finish(id string) {
	p.update(id, func(i *instance) {
		if i.State == providers.StateProvisioning {
			p.start(i)
		}
		i.ipDiscovered = true
	})
}

// FinishDeletes removes every instance that is being deleted.
func (p *Provider) FinishDeletes() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range p.instances {
		if i.Deleting {
			p.drop(i)
		}
	}
}

// Lock makes Delete fail, as if a backend task held the instance. Reads still succeed.
func (p *Provider) Lock(id string) (unlock func()) {
	p.update(id, func(i *instance) { i.locked = true })
	return func() { p.update(id, func(i *instance) { i.locked = false }) }
}

// FailCreate makes the next new instance fail asynchronously. Get then returns an error with
// that class and OpCreate, until Delete or a Create with a higher Attempt.
func (p *Provider) FailCreate(class providers.Class, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failNext = &asyncFailure{class: class, text: text}
}

// Plant stores i unchanged. It is listed only if its installation is the provider's.
func (p *Provider) Plant(i providers.Instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	loc, name := p.splitID(i.ID)
	p.instances[i.ID] = &instance{Instance: i, loc: loc, name: name, ipDiscovered: true}
}

// Requests returns every create request in order, including retries.
func (p *Provider) Requests() []providers.CreateRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.requests)
}

// Instances returns all instances of any owner, sorted by ID. It never returns nil.
func (p *Provider) Instances() []providers.Instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]providers.Instance, 0, len(p.instances))
	for _, id := range slices.Sorted(maps.Keys(p.instances)) {
		out = append(out, p.instances[id].Instance)
	}
	return out
}

// Failed reports whether the instance's create failed asynchronously.
func (p *Provider) Failed(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.instances[id]
	return ok && i.failed != nil
}

// Resources describes the instances, marked or not, and volumes with the given name.
func (p *Provider) Resources(name string) (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.instances)) {
		if p.instances[id].name == name {
			all = append(all, "instance "+id)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(p.volumes)) {
		if p.volumes[path].name == name {
			all = append(all, "volume "+path)
		}
	}
	return all
}

func (p *Provider) update(id string, do func(*instance)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i, ok := p.instances[id]; ok {
		do(i)
		p.notify()
	}
}

// PlantVolume stores a volume that has no instance.
func (p *Provider) PlantVolume(leftover providers.Leftover) {
	p.mu.Lock()
	defer p.mu.Unlock()
	loc, name := p.splitID(leftover.ID)
	p.volumes[loc+"/"+name] = &volume{Leftover: leftover, loc: loc, name: name}
}
