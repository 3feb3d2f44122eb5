package robots

import (
	"context"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

const (
	maxSearches = 1024
	// searchLifetime is how long the result of a Search holds for other origins.
	searchLifetime = time.Hour
)

// DeadEnds remembers the targets of redirects that lead to no file, such as a seller of parked domains. One fetch finds
// that out for all that are sent there. It is safe for concurrent use.
type DeadEnds struct {
	mu       sync.Mutex
	searches *lru.Cache[uint64, *Search] // by the hash of the target, whose length a site chooses
}

// NewDeadEnds returns a DeadEnds that knows of none.
func NewDeadEnds() *DeadEnds { return &DeadEnds{searches: lru.New[uint64, *Search](maxSearches)} }

// Search is one fetch's look for a file behind a target.
type Search struct {
	done      chan struct{} // closed once the fields below are set
	isDeadEnd bool
	expires   time.Time
}

// Join returns the Search for a target. If it is new, the caller must make it, and call Finish or Abandon.
func (d *DeadEnds) Join(target string) (_ *Search, isNew bool) {
	key := xxhash.Sum64String(target)
	d.mu.Lock()
	defer d.mu.Unlock()
	if s, ok := d.searches.Get(key); ok && !s.hasExpired() {
		return s, false
	}
	s := &Search{done: make(chan struct{})}
	d.searches.Add(key, s)
	return s, true
}

// Finish sets the result.
func (s *Search) Finish(isDeadEnd bool) {
	s.isDeadEnd = isDeadEnd
	s.expires = time.Now().Add(searchLifetime)
	close(s.done)
}

// Abandon ends a Search that has no result. The fetches that wait for it then look for themselves.
func (s *Search) Abandon() { close(s.done) }

// Await returns the result, or false once ctx is done.
func (s *Search) Await(ctx context.Context) (isDeadEnd bool) {
	select {
	case <-s.done:
		return s.isDeadEnd
	case <-ctx.Done():
		return false
	}
}

func (s *Search) hasExpired() bool {
	select {
	case <-s.done:
		return !time.Now().Before(s.expires)
	default:
		return false
	}
}
