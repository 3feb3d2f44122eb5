package cloudapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
)

// Cache is a map whose entries expire. The zero value is empty and safe for concurrent use.
type Cache[K comparable, V any] struct {
	loading keysem.Mutex[K]

	mu      sync.Mutex
	entries map[K]cacheEntry[V]
	clears  int // the number of calls of Clear
}

type cacheEntry[V any] struct {
	value   V
	expires time.Time
}

// Get returns the entry of key, unless it has expired.
func (c *Cache[K, V]) Get(now time.Time, key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; now.Before(e.expires) {
		return e.value, true
	}
	return value, false
}

// Put sets the entry of key, and removes those that have expired.
func (c *Cache[K, V]) Put(now time.Time, key K, value V, ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(now, key, value, ttl)
}

func (c *Cache[K, V]) putLocked(now time.Time, key K, value V, ttl time.Duration) {
	if c.entries == nil {
		c.entries = map[K]cacheEntry[V]{}
	}
	maps.DeleteFunc(c.entries, func(_ K, e cacheEntry[V]) bool { return !now.Before(e.expires) })
	c.entries[key] = cacheEntry[V]{value, now.Add(ttl)}
}

// Load returns the entry of key, which it fetches if there is none. Concurrent callers of one key
// share a successful fetch, so that a new Pool does not exhaust the rate limit.
func (c *Cache[K, V]) Load(
	ctx context.Context, now func() time.Time, key K, ttl time.Duration, fetch func() (V, error),
) (value V, err error) {
	unlock, err := c.loading.Lock(ctx, key)
	if err != nil {
		return value, err
	}
	defer unlock()
	if cached, ok := c.Get(now(), key); ok {
		return cached, nil
	}
	c.mu.Lock()
	clears := c.clears
	c.mu.Unlock()
	if value, err = fetch(); err != nil {
		return value, err
	}
	fetchedAt := now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clears == clears {
		c.putLocked(fetchedAt, key, value, ttl)
	}
	return value, nil
}

// Clear removes all entries. The result of a fetch that is in progress is not kept either, since it
// may have been read before the change that made the entries outdated.
func (c *Cache[K, V]) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
	c.clears++
}
