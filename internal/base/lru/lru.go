// Package lru provides a cache that evicts the least recently used entry.
package lru

import "container/list"

// Cache holds a limited number of entries. It is not safe for concurrent use.
type Cache[K comparable, V any] struct {
	size     int
	order    list.List // of *entry, most recently used first
	elements map[K]*list.Element
}

type entry[K comparable, V any] struct {
	key   K
	value V
}

// New returns a cache for size entries, and at least one.
func New[K comparable, V any](size int) *Cache[K, V] {
	return &Cache[K, V]{size: max(size, 1), elements: map[K]*list.Element{}}
}

// Add stores a value as the most recently used, and evicts the oldest if the cache is full.
func (c *Cache[K, V]) Add(key K, value V) {
	if e, ok := c.elements[key]; ok {
		c.order.Remove(e)
	} else if c.Len() == c.size {
		c.RemoveOldest()
	}
	c.elements[key] = c.order.PushFront(&entry[K, V]{key, value})
}

// Get returns a value and marks it as the most recently used.
func (c *Cache[K, V]) Get(key K) (V, bool) {
	e := c.elements[key]
	if e != nil {
		c.order.MoveToFront(e)
	}
	_, value, ok := c.unpack(e)
	return value, ok
}

// Peek returns a value without marking it as used.
func (c *Cache[K, V]) Peek(key K) (V, bool) {
	_, value, ok := c.unpack(c.elements[key])
	return value, ok
}

// GetOldest returns the least recently used entry without marking it as used.
func (c *Cache[K, V]) GetOldest() (K, V, bool) { return c.unpack(c.order.Back()) }

// RemoveOldest removes the least recently used entry, if there is one.
func (c *Cache[K, V]) RemoveOldest() {
	if key, _, ok := c.GetOldest(); ok {
		c.order.Remove(c.order.Back())
		delete(c.elements, key)
	}
}

// Values returns all values, least recently used first.
func (c *Cache[K, V]) Values() []V {
	values := make([]V, 0, c.Len())
	for e := c.order.Back(); e != nil; e = e.Prev() {
		_, value, _ := c.unpack(e)
		values = append(values, value)
	}
	return values
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int { return len(c.elements) }

func (*Cache[K, V]) unpack(e *list.Element) (key K, value V, ok bool) {
	if e == nil {
		return key, value, false
	}
	stored := e.Value.(*entry[K, V]) //nolint:forcetypeassert // the list holds nothing else
	return stored.key, stored.value, true
}
