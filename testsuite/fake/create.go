package fake

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Create is idempotent by name. An invalid name, or one held by another UID or installation, is
// Permanent. A name that is still being deleted is Transient. After an asynchronous failure,
// only a higher Attempt creates the instance again.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	tgt := target{op: providers.OpCreate, id: locationOf(req) + "/" + req.Name, attempt: req.Attempt}
	return operate(ctx, p, tgt, func(ctx context.Context) (string, error) {
		if size := len(req.CloudInit); p.maxCloudInit > 0 && size > p.maxCloudInit {
			return "", p.wrap(providers.ErrPermanent, tgt.op, tgt.id,
				fmt.Errorf("cloudInit: %d bytes are more than the limit of %d", size, p.maxCloudInit))
		}
		if err := providerkit.CheckUserData(req.CloudInit, math.MaxInt, p.Profile().UserData); err != nil {
			return "", p.wrap(providers.ErrPermanent, tgt.op, tgt.id, err)
		}
		p.recordRequest(req)
		req.Installation = cmp.Or(req.Installation, p.installation)
		release, err := p.nameLocks.acquire(ctx, req.Name)
		if err != nil {
			return "", err
		}
		defer release()
		return p.create(ctx, req)
	})
}

// create reuses existing resources and adds the missing ones, so it can resume after a crash at
// any step.
func (p *Provider) create(ctx context.Context, req providers.CreateRequest) (string, error) {
	existing, err := p.find(ctx, req)
	if err != nil {
		return "", err
	}
	if existing != nil && existing.failed != nil && req.Attempt > existing.attempt {
		if err := p.remove(ctx, existing.ID); err != nil {
			return "", err
		}
		existing = nil
	}
	id := ""
	switch {
	case existing == nil:
		if err = p.checkPrepared(req); err == nil {
			id, err = p.createResources(ctx, req)
		}
	case p.unmarked(existing):
		id = existing.ID
	default:
		id, err = existing.ID, checkOwner(existing.Instance, req)
	}
	if err != nil {
		return "", err
	}
	if existing != nil && existing.Deleting {
		return "", errDeleting(req.Name)
	}
	return id, p.complete(ctx, id, req)
}

// complete marks the instance if that takes a second call, then waits as the profile requires.
func (p *Provider) complete(ctx context.Context, id string, req providers.CreateRequest) error {
	if p.profile.GCMark == providers.MarkWindow {
		if err := p.mark(ctx, id, req); err != nil {
			return err
		}
	}
	return p.awaitCreated(ctx, id)
}

// find looks up the requested name, ignoring read lag. It returns nil if the name is free.
func (p *Provider) find(ctx context.Context, req providers.CreateRequest) (*instance, error) {
	r := request{method: "instances.find", location: locationOf(req), name: req.Name}
	return call(ctx, p, r, func() (*instance, error) {
		found := p.findByName(r.location, req.Name)
		if found == nil {
			return nil, nil // a free name is not an error
		}
		snapshot := *found
		return &snapshot, nil
	})
}

// unmarked reports whether i is in the mark window. Its name is derived from the UID, so
// adopting it is safe.
func (p *Provider) unmarked(i *instance) bool {
	return p.profile.GCMark == providers.MarkWindow && i.UID == "" && i.Installation == ""
}

// createResources adds the volume and the instance. It retries if a concurrent create takes the
// allocated key first.
func (p *Provider) createResources(ctx context.Context, req providers.CreateRequest) (string, error) {
	for {
		key, err := p.allocate(ctx, req)
		if err != nil {
			return "", err
		}
		id, err := p.insertBoth(ctx, req, key)
		if p.profile.PrimaryKey != providers.KeyAllocated || !hasCode(err, codeExists) {
			return id, err
		}
	}
}

// allocate returns a currently free key, or 0 if the name is the key.
func (p *Provider) allocate(ctx context.Context, req providers.CreateRequest) (int, error) {
	if p.profile.PrimaryKey != providers.KeyAllocated {
		return 0, nil
	}
	r := request{method: "keys.next", location: locationOf(req), name: req.Name}
	return call(ctx, p, r, func() (int, error) { return p.freeKey(r.location), nil })
}

// insertBoth creates the volume and then the instance, rolling back the volume on failure.
func (p *Provider) insertBoth(ctx context.Context, req providers.CreateRequest, key int) (string, error) {
	err := p.insertVolume(ctx, req, key)
	if err == nil {
		err = p.insertInstance(ctx, req, key)
	}
	if err != nil && p.profile.SecondaryResources != providers.SecondaryNone {
		p.discard(context.WithoutCancel(ctx), req)
	}
	if err != nil {
		return "", err
	}
	return p.id(locationOf(req), req.Name, key), nil
}

// discard removes the volume of a failed create, unless the instance exists and only the
// response was lost. If removal fails, GC or the next Create handles the volume.
func (p *Provider) discard(ctx context.Context, req providers.CreateRequest) {
	if existing, err := p.find(ctx, req); err == nil && existing == nil {
		_ = p.removeVolume(ctx, locationOf(req), req.Name, providers.Holder{UID: req.UID, Installation: req.Installation})
	}
}

func (p *Provider) insertInstance(ctx context.Context, req providers.CreateRequest, key int) error {
	r := request{method: "instances.insert", location: locationOf(req), name: req.Name, bytes: len(req.CloudInit)}
	_, err := call(ctx, p, r, func() (any, error) { return nil, p.insert(p.newInstance(req, key)) })
	return err
}

// newInstance builds the record for req. The caller holds the lock.
func (p *Provider) newInstance(req providers.CreateRequest, key int) *instance {
	i := &instance{
		loc: locationOf(req), name: req.Name, key: key, attempt: req.Attempt, failed: p.failNext, neverStarted: true,
		cascade:  p.profile.SecondaryResources == providers.SecondaryCascade,
		Instance: providers.Instance{ID: p.id(locationOf(req), req.Name, key), State: providers.StateProvisioning},
	}
	p.failNext = nil
	if p.profile.AsyncOps == providers.AsyncTaskHandle && p.full { // the task fails asynchronously
		i.failed = &asyncFailure{p.classOf(errFull()), errFull().Error()}
	}
	if p.profile.CreatedAt == providers.CreatedAtBackend {
		i.CreatedAt = p.now()
	}
	if p.profile.GCMark != providers.MarkWindow {
		p.writeMarks(i, req)
	}
	if p.profile.Readiness == providers.ReadinessImmediate && i.failed == nil {
		p.start(i)
		i.ipDiscovered = p.profile.IPSource == providers.IPAssignedAtCreate
	}
	return i
}

// writeMarks sets the marks and, if the backend does not record it, the creation time.
func (p *Provider) writeMarks(i *instance, req providers.CreateRequest) {
	i.UID, i.Installation, i.Owner, i.SpecMark = req.UID, req.Installation, req.Owner, req.SpecMark
	if p.profile.CreatedAt == providers.CreatedAtWritten {
		i.CreatedAt = p.now()
	}
}

// mark marks an unmarked instance. Concurrent creates may race to do so.
func (p *Provider) mark(ctx context.Context, id string, req providers.CreateRequest) error {
	r := request{method: "instances.mark", location: locationOf(req), name: req.Name}
	_, err := call(ctx, p, r, func() (any, error) {
		i, ok := p.instances[id]
		switch {
		case !ok:
			return nil, errNotFound(req.Name)
		case p.unmarked(i):
			p.writeMarks(i, req)
		}
		return nil, checkOwner(i.Instance, req)
	})
	if hasCode(err, codeNotFound) { // deleted between the two calls; Create must not return NotFound
		return errDeleting(req.Name)
	}
	return err
}

// checkOwner returns a ForeignError if the instance has another UID or installation.
func checkOwner(existing providers.Instance, req providers.CreateRequest) error {
	if existing.UID == req.UID && existing.Installation == req.Installation {
		return nil
	}
	return &providers.Error{Class: providers.ErrPermanent, Err: &providers.ForeignError{
		Found:  providers.Holder{UID: existing.UID, Installation: existing.Installation},
		Wanted: providers.Holder{UID: req.UID, Installation: req.Installation},
	}}
}

// recordRequest stores a deep copy of req.
func (p *Provider) recordRequest(req providers.CreateRequest) {
	req.Labels = maps.Clone(req.Labels)
	req.CloudInit = slices.Clone(req.CloudInit)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = append(p.requests, req)
}
