package instance

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/egressfleet/egressfleet/providers"
)

// If every NotFound were checked against a listing of its own, deleting a fleet would take quadratic
// work. A large or slow listing is therefore followed by a cooldown, during which a workflow relies on a
// second NotFound instead. That costs it a timer and another activity, which would make deleting a fleet
// about a third slower. So deletes wait briefly for each other, and share a listing once there are so
// many that it needs no more requests than their second Gets would.
const (
	// confirmTimeout bounds a listing. One that takes half as long is slow.
	confirmTimeout  = 8 * time.Second
	largeListing    = 100 // instances
	listingCooldown = time.Minute

	// instancesPerRequest is the smallest page size among the providers.
	instancesPerRequest = 50
	// minBatch keeps a trickle of deletes, as on a rate-limited API, from causing listings.
	minBatch = 10
	// maxBatch and batchWait are limits on the activity slots that waiting deletes occupy.
	maxBatch  = 40
	batchWait = 2 * time.Second
)

var errListingCooldown = errors.New("the provider was listed recently")

type listFunc func(context.Context) (providers.Inventory, error)

// listingGate limits the listings that confirm one provider's NotFounds.
type listingGate struct {
	flight singleflight.Group

	mu        sync.Mutex
	coolUntil time.Time     // the end of the cooldown
	batchSize int           // how many callers may share a listing during the cooldown; 0 forbids it
	openBatch *listingBatch // the batch that the next caller joins; nil before its first caller
}

// listingBatch is a group of callers and the listing that starts when the last has joined.
type listingBatch struct {
	callers int
	done    chan struct{} // closed when all and err are set
	all     providers.Inventory
	err     error
}

// shared lists the provider, or fails with errListingCooldown. Concurrent callers share one listing,
// which may then have started before the call.
func (g *listingGate) shared(ctx context.Context, list listFunc) (_ providers.Inventory, shared bool, _ error) {
	v, err, shared := g.flight.Do("", func() (any, error) {
		g.mu.Lock()
		cooling := time.Now().Before(g.coolUntil)
		g.mu.Unlock()
		if cooling {
			return nil, errListingCooldown
		}
		return g.run(ctx, list)
	})
	all, _ := v.(providers.Inventory)
	return all, shared, err
}

// batched returns a listing that started after the call, or errListingCooldown if too few other
// callers come within batchWait.
func (g *listingGate) batched(ctx context.Context, list listFunc) (providers.Inventory, error) {
	b, full := g.join()
	switch {
	case b == nil:
		return providers.Inventory{}, errListingCooldown
	case full:
		b.all, b.err = g.run(ctx, list)
		close(b.done)
		return b.all, b.err
	}
	select {
	case <-b.done:
	case <-ctx.Done():
	case <-time.After(batchWait):
	}
	if g.leave(b) {
		return providers.Inventory{}, errListingCooldown
	}
	<-b.done // the listing has started, and confirmTimeout bounds it
	return b.all, b.err
}

// join adds the caller to a batch, if there can be one. The caller that fills it must list.
func (g *listingGate) join() (b *listingBatch, full bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.batchSize == 0 {
		return nil, false
	}
	if g.openBatch == nil {
		g.openBatch = &listingBatch{done: make(chan struct{})}
	}
	b = g.openBatch
	b.callers++
	if full = b.callers >= g.batchSize; full {
		g.openBatch = nil
	}
	return b, full
}

// leave removes the caller from b, and reports false if b has already been filled.
func (g *listingGate) leave(b *listingBatch) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.openBatch != b {
		return false
	}
	b.callers--
	return true
}

// run lists the provider, and sets the conditions for the next listing from what this one cost.
func (g *listingGate) run(ctx context.Context, list listFunc) (providers.Inventory, error) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	all, err := list(ctx)

	g.mu.Lock()
	defer g.mu.Unlock()
	size, slow := len(all.Instances), time.Since(start) > confirmTimeout/2
	g.batchSize = 0
	switch batchSize := max(minBatch, size/instancesPerRequest); {
	case slow:
		g.coolUntil = start.Add(listingCooldown)
	case err != nil: // the size is unknown, so any cooldown stays
	case size <= largeListing:
		g.coolUntil = time.Time{}
	case batchSize > maxBatch:
		g.coolUntil = start.Add(listingCooldown)
	default:
		g.coolUntil, g.batchSize = start.Add(listingCooldown), batchSize
	}
	return all, err
}
