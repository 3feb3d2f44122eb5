// Package watch keeps a copy of all proxies up to date by polling Temporal Visibility for changes.
package watch

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const (
	// defaultLag is the Visibility delay that is tolerated without missing a change.
	defaultLag = time.Minute
	// FollowSince pauses for restFactor times the duration of the last update, but for no longer than maxRest.
	restFactor = 3
	maxRest    = 5 * time.Second
	// minRest is the shortest pause between two updates for FollowSince. An update for Follow does not begin it, or the
	// view of a gateway, which calls that every second, would delay the first round of nearly every new Pool.
	minRest = 750 * time.Millisecond
)

// Cache is an incrementally updated copy of all proxies. It is safe for concurrent use.
type Cache struct {
	// Lag is the tolerated Visibility delay. Set it before the first call.
	Lag    time.Duration
	reader *visibility.Reader
	now    func() time.Time

	mu         sync.Mutex // guards the fields below
	store      store
	interned   interner
	skew       clockSkew
	listing    fleetview.Listing
	scanned    bool      // a full scan has completed
	since      time.Time // server time up to which all changes are known, even those that lagged
	mismatches int       // consecutive wrong counts
	// changesPolled and closesPolled are the starts of the last polls for each.
	changesPolled, closesPolled instant
	// scan numbers the scans, and scanToken is the position of the current one.
	scan           int
	scanToken      []byte
	fullScanStart  time.Time     // zero unless a full scan was interrupted
	verifying      *verification // nil between two
	verifiedAt     time.Time
	clockSampledAt time.Time
	// updatedAt is the start of the last successful update, and restUntil the earliest next one for
	// FollowSince.
	updatedAt, restUntil time.Time
}

// NewCache returns an empty Cache. The first call to Follow fills it.
func NewCache(reader *visibility.Reader) *Cache {
	return &Cache{
		Lag: defaultLag, reader: reader, now: time.Now,
		store: store{entries: map[string]entry{}, revision: 1}, interned: newInterner(),
	}
}

// Follow updates the cache and returns all proxies. It queries only for changes, unless a proxy
// lacks the attribute ProxyChanged. Calls are serialised, those that had to
// wait share the next update, and a failed call loses no change.
func (c *Cache) Follow(ctx context.Context) (fleetview.Listing, error) {
	called := c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.updatedAt.After(called) {
		return c.listing, nil
	}
	return c.follow(ctx)
}

// FollowSince returns the result of an update that started at t or later. Its callers share their
// updates with each other and with Follow, and leave a pause between two, so any number of them
// add a bounded load to Visibility.
func (c *Cache) FollowSince(ctx context.Context, t time.Time) (fleetview.Listing, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.updatedAt.Before(t) {
		rest := c.restUntil.Sub(c.now())
		if rest <= 0 {
			listing, err := c.follow(ctx)
			c.restFor(minRest)
			return listing, err
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
		c.mu.Lock()
		if ctx.Err() != nil {
			return fleetview.Listing{}, temporalerr.Translate(ctx.Err())
		}
	}
	return c.listing, nil
}

func (c *Cache) follow(ctx context.Context) (fleetview.Listing, error) {
	start := c.now()
	err := c.update(ctx)
	c.restFor(min(restFactor*c.now().Sub(start), maxRest))
	if err != nil {
		return fleetview.Listing{}, err
	}
	c.updatedAt = start
	if c.listing.Revision != c.store.revision {
		c.listing = fleetview.Listing{Revision: c.store.revision, Proxies: c.store.proxies()}
	}
	return c.listing, nil
}

// restFor never shortens a pause.
func (c *Cache) restFor(d time.Duration) {
	c.restUntil = timing.Latest(c.restUntil, c.now().Add(d))
}

// update refreshes the store. A full scan is followed by a poll for changes made during it.
func (c *Cache) update(ctx context.Context) error {
	if c.needsScan() && c.mayScanAtOnce() {
		if err := c.fullScan(ctx); err != nil || c.needsScan() {
			return err
		}
	}
	err := c.poll(ctx)
	if temporalerr.HasType[*serviceerror.InvalidArgument](err) { // the ProxyChanged attribute was removed
		return c.fullScan(ctx)
	}
	if err == nil && c.needsScan() && !c.mayScanAtOnce() {
		return c.scanPages(ctx, repairPages)
	}
	return err
}

// read merges all rows that match query into the store.
func (c *Cache) read(ctx context.Context, query string) error {
	var token []byte
	for {
		if err := c.readPage(ctx, query, &token); err != nil || len(token) == 0 {
			return err
		}
	}
}

// readPage merges the page at token, and moves token to the next. After the last page it is empty.
func (c *Cache) readPage(ctx context.Context, query string, token *[]byte) error {
	page, err := c.reader.ListPage(ctx, query, visibility.PageSize, *token)
	if err != nil {
		if !errors.Is(err, fleeterr.ErrUnavailable) {
			*token = nil // it may have expired
		}
		return err
	}
	at := c.now()
	for _, info := range page.GetExecutions() {
		if err := c.ingest(info, at); err != nil {
			return err
		}
	}
	*token = page.GetNextPageToken()
	return nil
}

// ingest merges a Visibility row, read at local time at, into the store.
func (c *Cache) ingest(info *workflow.WorkflowExecutionInfo, at time.Time) error {
	id, r := info.GetExecution().GetWorkflowId(), rowOf(info)
	c.skew.observe(r.latest(), at)
	prev, known := c.store.entries[id]
	next := entry{row: r, scan: c.scan}
	switch classify(prev, known, r) {
	case actionIgnore:
		if next = prev; r.run == prev.run {
			next.scan = c.scan
		}
	case actionKeep:
		next.proxy = prev.proxy
	case actionUpdate:
		p, err := c.decode(prev, r, info)
		if err != nil {
			return err
		}
		next.proxy = p
	case actionRemove:
	}
	c.store.put(id, next)
	return nil
}

// decode returns a row's proxy, reusing the previous one if the memo is unchanged. A corrupt
// memo is skipped. A missing codec key is an error, because it could hide most of the fleet.
func (c *Cache) decode(prev entry, r row, info *workflow.WorkflowExecutionInfo) (*v1.Proxy, error) {
	if prev.run == r.run && prev.memoHash == r.memoHash && prev.proxy != nil {
		return prev.proxy, nil
	}
	p, err := c.reader.Proxy(info)
	switch {
	case err == nil:
		c.interned.internProxy(&p)
		return &p, nil
	case codec.IsUnreadable(err):
		return nil, err
	default:
		return nil, nil // the run exists but has no usable proxy
	}
}
