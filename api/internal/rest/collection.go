package rest

import (
	"context"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const (
	collectionTTL = 10 * time.Second
	// collectionTimeout is short because the page and the status are useful without the collection.
	collectionTimeout = 2 * time.Second
)

// CollectionCache caches the outcome of the latest orphan collection.
type CollectionCache struct {
	Load  func(ctx context.Context) (v1.Collection, error)
	Clock fleetview.Clock

	mu     sync.Mutex
	expiry time.Time
	result v1.Collection
	err    error
}

// Get returns the result of Load, which may be some seconds old.
func (c *CollectionCache) Get(ctx context.Context) (v1.Collection, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.Clock.Now(); !now.Before(c.expiry) {
		// Detach from the request, so that a client's disconnect is not cached as an error.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), collectionTimeout)
		defer cancel()
		c.result, c.err = c.Load(ctx)
		c.expiry = now.Add(collectionTTL)
	}
	return c.result, c.err
}
