package aws

import (
	"context"
	"sync"
	"time"
)

const cacheTTL = 10 * time.Minute

// cache holds the results of lookups. Concurrent callers of one key wait for a single lookup, so
// that a new Pool does not exhaust the rate limit.
type cache[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]*cacheEntry[V]
}

type cacheEntry[V any] struct {
	expires time.Time
	lock    chan struct{} // guards the fields below; unlike a mutex, waiting can be cancelled
	loaded  bool
	value   V
}

func (c *cache[K, V]) get(ctx context.Context, key K, load func() (V, error)) (value V, err error) {
	entry := c.entry(key)
	select {
	case entry.lock <- struct{}{}:
		defer func() { <-entry.lock }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if !entry.loaded {
		entry.value, err = load()
		entry.loaded = err == nil
	}
	return entry.value, err
}

func (c *cache[K, V]) entry(key K) *cacheEntry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, entry := range c.entries {
		if time.Now().After(entry.expires) {
			delete(c.entries, k)
		}
	}
	if c.entries == nil {
		c.entries = map[K]*cacheEntry[V]{}
	}
	if c.entries[key] == nil {
		c.entries[key] = &cacheEntry[V]{expires: time.Now().Add(cacheTTL), lock: make(chan struct{}, 1)}
	}
	return c.entries[key]
}

func (c *cache[K, V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}
