package fake

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// These limits keep a call from hanging a test forever.
const (
	maxWait  = 30 * time.Second
	maxPolls = 1000
)

var errWaitTimeout = errors.New("timed out waiting for the backend")

// awaitCreated waits until the instance is visible and, if the profile requires it, started or
// running.
func (p *Provider) awaitCreated(ctx context.Context, id string) error {
	return p.await(ctx, id, func(i *instance) (bool, error) {
		switch {
		case i == nil:
			return false, errDeleting(id)
		case i.lag > 0:
			return false, nil
		case p.profile.CreateReturn == providers.CreateBlocking && i.failed != nil:
			return false, &providers.Error{Class: i.failed.class, Err: errors.New(i.failed.text)}
		case p.profile.CreateReturn == providers.CreateBlocking:
			return p.view(i).State != providers.StateProvisioning || p.undiscovered(i), nil
		case p.profile.ProvisioningState == providers.ProvisioningCreateBlocks:
			return i.failed != nil || !i.neverStarted, nil
		}
		return true, nil
	})
}

// undiscovered reports whether a running instance lacks at most its address.
func (p *Provider) undiscovered(i *instance) bool {
	return p.profile.IPSource == providers.IPDiscovered && i.State == providers.StateRunning
}

// await polls until done returns true. Under WithPace each poll advances the backend. Otherwise
// it sleeps until the test changes something.
func (p *Provider) await(ctx context.Context, id string, done func(*instance) (bool, error)) error {
	timeout := time.NewTimer(maxWait)
	defer timeout.Stop()
	loc, name := p.splitID(id)
	for range maxPolls {
		var changed <-chan struct{}
		finished, err := call(ctx, p, request{method: "instances.wait", location: loc, name: name}, func() (bool, error) {
			changed = p.changed
			i := p.instances[id]
			if i != nil {
				p.tick(i)
				p.visible(i)
				i = p.instances[id]
			}
			return done(i)
		})
		if finished || err != nil {
			return err
		}
		if p.pollsPerStep > 0 || p.isLagging(id) {
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return errWaitTimeout
		}
	}
	return errWaitTimeout
}

func (p *Provider) isLagging(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.instances[id]
	return ok && i.lag > 0
}

// tick counts a poll and advances the instance after every pollsPerStep polls.
func (p *Provider) tick(i *instance) {
	if i.polls++; p.pollsPerStep == 0 || i.polls < p.pollsPerStep {
		return
	}
	i.polls = 0
	switch {
	case i.Deleting:
		p.drop(i)
	case i.failed != nil:
	case i.State == providers.StateProvisioning:
		p.start(i)
		i.ipDiscovered = p.profile.IPSource == providers.IPAssignedAtCreate
	case !p.noDiscovery:
		i.ipDiscovered = true
	}
}

// nameLocks serialises the creates of each name.
type nameLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{}
}

// busy reports whether a create of name is in progress.
func (n *nameLocks) busy(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, busy := n.held[name]
	return busy
}

// acquire locks name, or fails when ctx is done.
func (n *nameLocks) acquire(ctx context.Context, name string) (release func(), err error) {
	for {
		n.mu.Lock()
		busy, taken := n.held[name]
		if !taken {
			released := make(chan struct{})
			n.held[name] = released
			n.mu.Unlock()
			return func() {
				n.mu.Lock()
				defer n.mu.Unlock()
				delete(n.held, name)
				close(released)
			}, nil
		}
		n.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
