package discoveryapi

import (
	"sync"

	"github.com/egressfleet/egressfleet/internal/discovery"
)

const (
	// maxCacheBytes bounds the filtered documents. Unfiltered ones are always cached.
	maxCacheBytes = 8 << 20
	// keyBytes is charged per entry, because a key may hold a selector of several KiB.
	keyBytes = 8 << 10
)

type renderFunc func() (discovery.Document, error)

// documentCache holds the documents rendered from the newest snapshot. The zero value is
// ready to use.
type documentCache struct {
	mu      sync.Mutex
	seq     int64
	entries map[queryKey]renderFunc
	bytes   int
}

// wrap returns a memoised render that callers with the same key share. It returns render
// itself if the cache is full or snapshot seq is outdated.
func (c *documentCache) wrap(seq int64, key queryKey, render renderFunc) renderFunc {
	c.mu.Lock()
	defer c.mu.Unlock()
	if seq > c.seq {
		c.seq = seq
		c.entries = map[queryKey]renderFunc{}
		c.bytes = 0
	}
	switch {
	case seq < c.seq:
		return render
	case c.entries[key] != nil:
	case key == queryKey{format: key.format}:
		c.entries[key] = sync.OnceValues(render)
	case c.bytes >= maxCacheBytes:
		return render
	default:
		c.bytes += keyBytes
		c.entries[key] = sync.OnceValues(func() (discovery.Document, error) {
			document, err := render()
			c.charge(seq, len(document.Body))
			return document, err
		})
	}
	return c.entries[key]
}

func (c *documentCache) charge(seq int64, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if seq == c.seq {
		c.bytes += bytes
	}
}
