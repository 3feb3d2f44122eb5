// Package lru makes caches that evict the least recently used entry.
package lru

import "github.com/hashicorp/golang-lru/v2/simplelru"

// Cache holds a limited number of entries. It is not safe for concurrent use.
type Cache[K comparable, V any] = simplelru.LRU[K, V]

// New returns a cache for size entries, and at least one.
func New[K comparable, V any](size int) *Cache[K, V] {
	cache, _ := simplelru.NewLRU[K, V](max(size, 1), nil) // fails only for a size below 1
	return cache
}
