package hetzner

import (
	"maps"
	"sync"
	"time"
)

// cache is a map whose entries expire. The zero value is empty and safe for concurrent use.
type cache[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]cacheEntry[V]
}

type cacheEntry[V any] struct {
	value   V
	expires time.Time
}

func (c *cache[K, V]) get(now time.Time, key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; now.Before(e.expires) {
		return e.value, true
	}
	return value, false
}

func (c *cache[K, V]) put(now time.Time, key K, value V, ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[K]cacheEntry[V]{}
	}
	maps.DeleteFunc(c.entries, func(_ K, e cacheEntry[V]) bool { return !now.Before(e.expires) })
	c.entries[key] = cacheEntry[V]{value, now.Add(ttl)}
}

func (c *cache[K, V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}
