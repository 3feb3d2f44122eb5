package cloudapi

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
)

const (
	// listingTTL is half of the workflow's polling interval.
	listingTTL = 5 * time.Second
	// minBooting is the number of booting instances from which a listing saves requests.
	minBooting = 3
	// trackingTTL forgets an instance that another worker polled to the end of its boot.
	trackingTTL = time.Minute
)

// BootCache lets the Gets of booting instances share a listing. It only ever shows that an instance
// is still booting, so a stale entry delays the workflow by one poll. Any other state, and absence,
// must come from a request for that instance. The zero value is empty and safe for concurrent use.
type BootCache[T any] struct {
	refresh keysem.Mutex[struct{}]

	mu       sync.Mutex
	tracked  map[int64]time.Time // when each instance was last seen booting
	listed   map[int64]*T        // each entry answers one Lookup
	listedAt time.Time
}

// Track records whether an instance is booting, and discards its older entry in the listing.
func (c *BootCache[T]) Track(now time.Time, id int64, booting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tracked == nil {
		c.tracked = map[int64]time.Time{}
	}
	delete(c.listed, id)
	delete(c.tracked, id)
	maps.DeleteFunc(c.tracked, func(_ int64, seen time.Time) bool { return now.Sub(seen) > trackingTTL })
	if booting {
		c.tracked[id] = now
	}
}

// Lookup returns the instance if a recent listing shows it booting, and otherwise nil. listBooting
// returns the booting instances by ID, in a map that the cache then owns.
func (c *BootCache[T]) Lookup(
	ctx context.Context, now func() time.Time, id int64, listBooting func() (map[int64]*T, error),
) (*T, error) {
	if instance, stale := c.take(now(), id); !stale {
		return instance, ctx.Err()
	}
	unlock, err := c.refresh.Lock(ctx, struct{}{})
	if err != nil {
		return nil, err
	}
	defer unlock()
	if instance, stale := c.take(now(), id); !stale {
		return instance, nil
	}
	listed, err := listBooting()
	c.store(now(), listed) // also after a failure, so that waiting Gets do not repeat it in turn
	instance, _ := c.take(now(), id)
	return instance, err
}

// take removes and returns an instance's entry. Without one, stale reports whether a new listing is
// worth its request.
func (c *BootCache[T]) take(now time.Time, id int64) (instance *T, stale bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.tracked[id]; !ok {
		return nil, false
	}
	if now.Sub(c.listedAt) >= listingTTL {
		return nil, len(c.tracked) >= minBooting
	}
	if instance = c.listed[id]; instance != nil {
		c.tracked[id] = now
		delete(c.listed, id)
	}
	return instance, false
}

func (c *BootCache[T]) store(at time.Time, listed map[int64]*T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed = listed
	c.listedAt = at
}
