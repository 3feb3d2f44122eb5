// Package fleetview serves the fleet's current endpoints and bans from memory, and notifies
// readers of changes. Writes recorded with the view show at once, although Temporal
// Visibility lags.
package fleetview

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

const (
	refreshInterval = 5 * time.Second
	// watchedInterval replaces refreshInterval while a client is waiting for changes.
	watchedInterval = time.Second
	// A watched view spends at most one part in paceFactor on refreshes. The SDK retries a throttled
	// call after 0.4 s or more, so processes that together exceed Temporal's limit each slow down.
	paceFactor = 4
	// hurriedPause is the shortest pause before a refresh that Hurry has asked for.
	hurriedPause = 50 * time.Millisecond

	minRefreshTimeout = 4 * time.Second
	maxRefreshTimeout = 30 * time.Second
	// staleAfter catches a refresh that hangs without failing, or a suspended process.
	staleAfter = 2 * refreshInterval
)

// Source is the part of *fleet.Client that a View uses.
type Source interface {
	feedback.Fleet
	Follow(ctx context.Context) (Listing, error)
	Get(ctx context.Context, namespace, name string) (v1.Proxy, error)
	Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error)
	ListPools(ctx context.Context, namespace string) ([]v1.Pool, error)
	GetPool(ctx context.Context, namespace, name string) (v1.Pool, error)
}

// Options configures a View and its bans. Logger and Clock are required.
type Options = feedback.Options

// View holds the fleet's current proxies and bans in memory. It is safe for concurrent use.
type View struct {
	source  Source
	clock   Clock
	log     *slog.Logger
	bans    *feedback.Store
	overlay *overlay
	pools   poolCache
	changes notifier
	hurry   chan struct{} // has a value from Hurry until Run has seen it

	snapshot     atomic.Pointer[Snapshot] // nil until a refresh succeeds
	lastDuration atomic.Int64             // of the latest refresh, in nanoseconds
	maxDuration  atomic.Int64             // of the slowest successful refresh
	firstBans    sync.WaitGroup           // Run's first attempt to load the bans

	refreshes   singleflight.Group
	lastAttempt atomic.Pointer[attempt] // nil until a refresh has ended

	mu       sync.Mutex // guards the following, and stores to snapshot
	listing  Listing
	restored bool // listing comes from Restore
}

// New returns an empty View. Call Run to fill it.
func New(source Source, opts Options) *View {
	v := &View{source: source, clock: opts.Clock, log: opts.Logger, bans: feedback.New(source, opts)}
	v.hurry = make(chan struct{}, 1)
	v.overlay = newOverlay(source, opts.Clock, v.changes.notifySoon)
	return v
}

// Bans returns the ban list, which also accepts new reports.
func (v *View) Bans() *feedback.Store { return v.bans }

// Loaded reports whether a refresh has ever succeeded.
func (v *View) Loaded() bool {
	s := v.snapshot.Load()
	return s != nil && !s.Restored
}

// Changed returns a channel that is closed when the view may have changed. Call it before
// Current, so that no change is missed.
func (v *View) Changed() <-chan struct{} { return v.changes.wait() }

// Current returns the latest state, or false if none has loaded. It never calls Temporal.
// The caller decides how old a state it accepts.
func (v *View) Current() (State, bool) {
	s := v.latest()
	if s == nil {
		return State{}, false
	}
	age := max(0, v.clock.Now().Sub(s.At))
	stale := s.refreshFailed || overdue(age, time.Duration(v.lastDuration.Load()))
	return State{Snapshot: s, Age: age, Stale: stale}, true
}

// overdue reports whether a newer snapshot should exist. A snapshot is already one refresh
// duration old when it is published, and the next takes as long again.
func overdue(age, refreshDuration time.Duration) bool {
	return age > max(staleAfter, 2*refreshDuration+refreshInterval)
}

// Run refreshes the proxies and bans until ctx is done: every five seconds, or every second
// while watched returns true and Visibility keeps up. It flushes queued reports before it returns.
func (v *View) Run(ctx context.Context, watched func() bool) {
	v.firstBans.Go(func() { v.bans.Load(ctx) })
	defer v.firstBans.Wait()
	var wg sync.WaitGroup
	wg.Go(func() { v.bans.Run(ctx, watched) })
	defer wg.Wait()

	ticks, stop := v.clock.Ticker(watchedInterval)
	defer stop()
	var last time.Time
	for {
		// Allow for early ticks and for a clock that goes backwards.
		now, interval := v.clock.Now(), refreshInterval
		if watched() {
			interval = v.pace()
		}
		if elapsed := now.Sub(last); interval == watchedInterval || elapsed < 0 || elapsed >= interval-watchedInterval/2 {
			last = now
			v.Refresh(ctx)
		}
		if err := v.awaitTick(ctx, ticks); err != nil {
			return
		}
	}
}

// Hurry asks Run to refresh the proxies and the Pools before that is due, and returns at once. Run ignores it right
// after a refresh, and while Visibility is slow or failing. So a caller that is waiting for a change repeats it.
func (v *View) Hurry() {
	select {
	case v.hurry <- struct{}{}:
	default:
	}
}

// awaitTick makes the refreshes that Hurry asks for meanwhile.
func (v *View) awaitTick(ctx context.Context, ticks <-chan time.Time) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticks:
			return nil
		case <-v.hurry:
			if v.mayHurry() {
				v.pools.expire()
				v.Refresh(ctx)
			}
		}
	}
}

func (v *View) mayHurry() bool {
	last := v.lastAttempt.Load()
	_, poolsErr := v.pools.status()
	if last == nil || last.err != nil || poolsErr != nil {
		return false
	}
	return v.clock.Now().Sub(last.endedAt) >= max(paceFactor*last.duration, hurriedPause)
}

// pace returns the shortest interval between refreshes, given how long the last one took.
func (v *View) pace() time.Duration {
	last := v.lastAttempt.Load()
	if last == nil {
		return watchedInterval
	}
	return min(max(paceFactor*last.duration, watchedInterval), refreshInterval)
}

// Refresh loads the proxies once, or waits for the refresh in progress. On failure the previous
// snapshot remains and becomes stale.
func (v *View) Refresh(ctx context.Context) { <-v.startRefresh(ctx) }

func (v *View) startRefresh(ctx context.Context) <-chan singleflight.Result {
	return v.refreshes.DoChan("", func() (any, error) {
		start := v.clock.Now()
		err := v.refresh(ctx)
		end := v.clock.Now()
		v.lastAttempt.Store(&attempt{endedAt: end, duration: end.Sub(start), err: err})
		return nil, err
	})
}

func (v *View) refresh(ctx context.Context) error {
	slowest := time.Duration(max(v.lastDuration.Load(), v.maxDuration.Load()))
	followCtx, cancel := context.WithTimeout(ctx, refreshTimeout(v.Loaded(), slowest))
	defer cancel()
	start := v.clock.Now()
	listing, err := v.source.Follow(followCtx)
	duration := int64(v.clock.Now().Sub(start))
	v.lastDuration.Store(duration)
	if err != nil {
		v.log.LogAttrs(ctx, slog.LevelWarn, "cannot refresh the proxy list", slog.String("error", err.Error()))
		v.markStale()
		return err
	}
	v.maxDuration.Store(max(duration, v.maxDuration.Load()))
	// Do not become ready before the bans have loaded, unless loading them fails.
	v.firstBans.Wait()
	v.overlay.recheck(ctx, listing.Proxies)
	if !v.Loaded() { // the first snapshot comes with the Pools
		v.refreshPools(ctx)
		v.setListing(listing, start)
		return nil
	}
	v.setListing(listing, start) // a throttled list of Pools must not delay a drain
	v.refreshPools(ctx)
	return nil
}

func (v *View) setListing(listing Listing, at time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.listing = listing
	v.restored = false
	v.overlay.expire()
	v.publish(at, false)
	v.changes.notify()
}

// refreshTimeout scales with earlier refreshes, because any refresh may need a full scan.
func refreshTimeout(loaded bool, slowest time.Duration) time.Duration {
	if !loaded {
		return maxRefreshTimeout
	}
	return min(max(minRefreshTimeout, 3*slowest), maxRefreshTimeout)
}

func (v *View) markStale() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if last := v.snapshot.Load(); last != nil {
		stale := *last
		stale.refreshFailed = true
		v.snapshot.Store(&stale)
		v.changes.notify()
	}
}
