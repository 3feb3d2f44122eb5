package fleetview

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

const (
	// poolInterval limits the Visibility calls for Pools while the view refreshes every second.
	poolInterval = 2 * time.Second
	// idlePoolInterval is the time between listings of the Pools while no client lists them or waits for
	// one. It is a little under refreshInterval, so that a tick that comes early does not skip a listing.
	idlePoolInterval = refreshInterval - watchedInterval/2
	// poolFollowFor is how long a written Pool is read from primary storage, because the listing
	// may lag.
	poolFollowFor = 15 * time.Second
)

// poolCache holds the Pools. Each refresh lists them all, since there are few.
type poolCache struct {
	current atomic.Pointer[[]v1.Pool] // nil until a listing succeeds
	awaited func() bool               // see SetPoolsAwaited; nil means always

	mu       sync.Mutex // guards the following and stores to current
	listed   []v1.Pool
	listedAt time.Time
	wantedAt time.Time // of the last ListPools
	listErr  error     // of the last listing
	expired  bool      // the next refresh lists them, however recent they are
	written  map[proxyKey]writtenPool
}

// writtenPool overrides the listing for a Pool that this process has written.
type writtenPool struct {
	pool *v1.Pool // nil if it is gone
	at   time.Time
}

func poolKeyOf(p v1.Pool) proxyKey { return proxyKey{p.Metadata.Namespace, p.Metadata.Name} }

// Pools returns the Pools, sorted by namespace and name, or false if they have not loaded. It
// never calls Temporal. The result is shared and must not be modified.
func (v *View) Pools() ([]v1.Pool, bool) {
	pools := v.pools.current.Load()
	if pools == nil {
		return nil, false
	}
	return *pools, true
}

// PoolsFailure returns why the Pools are stale, or nil. Their listing can fail while that of the proxies works.
func (v *View) PoolsFailure() error {
	listedAt, err := v.pools.status()
	if v.clock.Now().Sub(listedAt) <= staleAfter {
		return nil
	}
	return err
}

// SetPoolsAwaited lets a watched view list the Pools only every five seconds, unless awaited reports
// that a client is waiting for one. Call it before Run.
func (v *View) SetPoolsAwaited(awaited func() bool) { v.pools.awaited = awaited }

// RecordPool makes a successful write visible at once. The result is the Pool that it returned.
func (v *View) RecordPool(ctx context.Context, updateResult v1.Pool) {
	// A repeated idempotency key returns an old result, so prefer the stored Pool.
	key := poolKeyOf(updateResult)
	v.pools.store(key, writtenPool{v.readPool(ctx, key, &updateResult), v.clock.Now()})
	v.changes.notifySoon()
}

// readPool reads primary storage. It returns nil for a deleted Pool, and fallback after an error.
func (v *View) readPool(ctx context.Context, key proxyKey, fallback *v1.Pool) *v1.Pool {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	switch p, err := v.source.GetPool(ctx, key.namespace, key.name); {
	case err == nil:
		return &p
	case errors.Is(err, fleeterr.ErrNotFound):
		return nil
	default:
		return fallback
	}
}

// refreshPools lists the Pools. On failure the previous ones remain.
//
// The timeout scales with the duration of the latest proxy listing. Both listings share Temporal's rate
// limit, so when one is throttled, the other is too. Scaling with the slowest listing instead would let
// a hanging call delay the next refresh of the proxies for up to maxRefreshTimeout.
func (v *View) refreshPools(ctx context.Context) {
	now := v.clock.Now()
	written, due := v.pools.due(now)
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout(true, time.Duration(v.lastDuration.Load())))
	defer cancel()
	listed, err := v.source.ListPools(ctx, "")
	if err != nil {
		v.log.LogAttrs(ctx, slog.LevelWarn, "cannot refresh the pool list", slog.String("error", err.Error()))
		v.pools.setError(err)
		return
	}
	for key, w := range written {
		v.pools.store(key, writtenPool{v.readPool(ctx, key, w.pool), w.at})
	}
	v.pools.setListing(listed, now)
	v.changes.notify()
}

// due reports whether to refresh, and returns the overrides to read again.
func (c *poolCache) due(now time.Time) (map[proxyKey]writtenPool, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := now.Sub(c.listedAt)
	isDue := c.expired || elapsed < 0 || elapsed >= c.interval(now)
	c.expired = false
	return maps.Clone(c.written), isDue
}

func (c *poolCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expired = true
}

func (c *poolCache) interval(now time.Time) time.Duration {
	if c.awaited == nil || c.awaited() || now.Sub(c.wantedAt) < refreshInterval {
		return poolInterval
	}
	return idlePoolInterval
}

// want records that a client has listed the Pools, which selects poolInterval for the next refreshInterval.
// It reports whether idlePoolInterval has left the cached Pools too old for that client.
func (c *poolCache) want(now time.Time) (outdated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	outdated = c.interval(now) > poolInterval && now.Sub(c.listedAt) >= poolInterval
	c.wantedAt = now
	return outdated
}

// store saves w, unless a later write has overtaken it.
func (c *poolCache) store(key proxyKey, w writtenPool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.at.Before(c.written[key].at) {
		return
	}
	if c.written == nil {
		c.written = map[proxyKey]writtenPool{}
	}
	c.written[key] = w
	if c.current.Load() != nil {
		c.publish()
	}
}

// status returns the time of the last successful listing, and the error of a later one.
func (c *poolCache) status() (time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listedAt, c.listErr
}

func (c *poolCache) setError(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listErr = err
}

func (c *poolCache) setListing(listed []v1.Pool, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed = listed
	c.listedAt = now
	c.listErr = nil
	maps.DeleteFunc(c.written, func(_ proxyKey, w writtenPool) bool { return now.Sub(w.at) > poolFollowFor })
	c.publish()
}

func (c *poolCache) publish() {
	pools := slices.DeleteFunc(slices.Clone(c.listed), func(p v1.Pool) bool {
		_, overridden := c.written[poolKeyOf(p)]
		return overridden
	})
	for _, w := range c.written {
		if w.pool != nil {
			pools = append(pools, *w.pool)
		}
	}
	slices.SortFunc(pools, ComparePools)
	c.current.Store(&pools)
}
