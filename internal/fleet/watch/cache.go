// Package watch keeps a copy of all proxies up to date by polling Temporal Visibility for changes.
package watch

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
	"github.com/egressfleet/egressfleet/internal/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// defaultLag is the Visibility delay that is tolerated without missing a change. Every poll
	// re-reads this window.
	defaultLag = time.Minute
	// verifyInterval is how often the cache counts the proxies and reads one page of a rolling
	// scan, to repair anything that polling missed.
	verifyInterval = 5 * time.Second
	// maxMismatches consecutive wrong counts force a full scan. A single one may be lag.
	maxMismatches = 2
	// FollowSince pauses for restFactor times the duration of the last update, and at least minRest.
	restFactor = 3
	minRest    = 750 * time.Millisecond
)

// Listing is a list of all proxies with an open workflow.
type Listing struct {
	// Revision changes whenever Proxies does. It is local to one cache; 0 means unknown.
	Revision int64
	Proxies  []*v1.Proxy // sorted by namespace and name; read-only
}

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
	listing    Listing
	scanned    bool      // a full scan has completed
	since      time.Time // server time up to which all changes are known
	mismatches int       // consecutive wrong counts
	// scan numbers the scans, and scanToken is the position of the rolling one.
	scan           int
	scanToken      []byte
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
		store: store{entries: map[string]entry{}, revision: 1}, interned: interner{},
	}
}

// Follow updates the cache and returns all proxies. It queries only for changes, unless a proxy
// runs on an older worker that does not set ProxyChanged. Calls are serialised, and a failed
// call loses no change.
func (c *Cache) Follow(ctx context.Context) (Listing, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.follow(ctx)
}

// FollowSince returns the result of an update that started at t or later. Its callers share their
// updates with each other and with Follow, and leave a pause between two, so any number of them
// add a bounded load to Visibility.
func (c *Cache) FollowSince(ctx context.Context, t time.Time) (Listing, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.updatedAt.Before(t) {
		rest := c.restUntil.Sub(c.now())
		if rest <= 0 {
			return c.follow(ctx)
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
		c.mu.Lock()
		if ctx.Err() != nil {
			return Listing{}, fleeterr.Translate(ctx.Err())
		}
	}
	return c.listing, nil
}

func (c *Cache) follow(ctx context.Context) (Listing, error) {
	start := c.now()
	err := c.update(ctx)
	c.restUntil = c.now().Add(min(max(restFactor*c.now().Sub(start), minRest), verifyInterval))
	if err != nil {
		return Listing{}, err
	}
	if c.updatedAt = start; c.listing.Revision != c.store.revision {
		c.listing = Listing{Revision: c.store.revision, Proxies: c.store.proxies()}
	}
	return c.listing, nil
}

// update refreshes the store. A full scan is followed by a poll for changes made during it.
func (c *Cache) update(ctx context.Context) error {
	if c.needsFullScan() {
		if err := c.fullScan(ctx); err != nil || c.needsFullScan() {
			return err
		}
	}
	err := c.pollChanges(ctx)
	if fleeterr.HasType[*serviceerror.InvalidArgument](err) { // the ProxyChanged attribute was removed
		return c.fullScan(ctx)
	}
	return err
}

// needsFullScan reports whether polling alone could miss changes.
func (c *Cache) needsFullScan() bool {
	return !c.scanned || !c.skew.known || c.mismatches >= maxMismatches || c.store.hasUndated(c.since)
}

func (c *Cache) fullScan(ctx context.Context) error {
	start := c.now()
	c.scan++
	c.scanned = false
	if err := c.read(ctx, visibility.OpenRuns("")); err != nil {
		return err
	}
	if err := c.sampleClock(ctx); err != nil {
		return err
	}
	if err := c.finishScan(ctx); err != nil {
		return err
	}
	c.scanned, c.mismatches, c.verifiedAt = true, 0, start
	c.advance(start)
	return nil
}

// pollChanges reads the runs that closed, started or changed. Closed runs come first, so that a
// proxy that continues as new during the poll is not mistaken for a deleted one.
func (c *Cache) pollChanges(ctx context.Context) error {
	start, due := c.now(), c.verifyDue()
	before, count := c.store.countOpen(c.since), int64(0)
	if due { // count first, so that a run that closes during the poll is in both before and count
		resp, err := c.reader.Temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
			Query: visibility.OpenRuns("") + " AND " + proxy.BegunUntil(c.since),
		})
		if err != nil {
			return fleeterr.Translate(err)
		}
		count = resp.GetCount()
	}
	for _, query := range []string{
		visibility.ClosedRuns() + " AND " + proxy.ClosedSince(c.since),
		visibility.OpenRuns("") + " AND " + proxy.BegunSince(c.since),
		visibility.OpenRuns("") + " AND " + proxy.ChangedSince(c.since),
	} {
		if err := c.read(ctx, query); err != nil {
			return err
		}
	}
	if due {
		c.checkCount(count, before)
		if err := errors.Join(c.scanNextPage(ctx, start), c.sampleClock(ctx)); err != nil {
			return err
		}
	}
	c.advance(start)
	return nil
}

func (c *Cache) verifyDue() bool {
	elapsed := c.now().Sub(c.verifiedAt)
	return elapsed < 0 || elapsed >= verifyInterval
}

// checkCount compares the server's count with the store's size before and after a poll.
func (c *Cache) checkCount(count, before int64) {
	if countMatches(count, before, c.store.countOpen(c.since)) {
		c.mismatches = 0
		return
	}
	c.mismatches++
}

// scanNextPage advances the rolling scan by one page.
func (c *Cache) scanNextPage(ctx context.Context, now time.Time) error {
	c.verifiedAt = now
	if len(c.scanToken) == 0 {
		c.scan++
	}
	page, err := c.reader.ListPage(ctx, visibility.OpenRuns(""), visibility.PageSize, c.scanToken)
	if err != nil {
		c.scanToken = nil // the token may have expired
		return err
	}
	at := c.now()
	for _, info := range page.GetExecutions() {
		if err := c.ingest(info, at); err != nil {
			return err
		}
	}
	if c.scanToken = page.GetNextPageToken(); len(c.scanToken) == 0 {
		return c.finishScan(ctx)
	}
	return nil
}

// finishScan evicts open runs that the scan did not return. It first looks for them among the closed
// runs, because Visibility shows no open run for a moment when a proxy continues as new.
func (c *Cache) finishScan(ctx context.Context) error {
	missed := func(e entry) bool { return e.isOpen() && e.scan != c.scan }
	if !c.since.IsZero() && c.store.has(missed) {
		if err := c.read(ctx, visibility.ClosedRuns()+" AND "+proxy.ClosedSince(c.since)); err != nil {
			return err
		}
	}
	c.store.evict(missed)
	return nil
}

// advance moves the poll window after an update that began at local time start, and evicts
// tombstones that are too old for a late row to contradict.
func (c *Cache) advance(start time.Time) {
	c.since = c.skew.serverTime(start).Add(-c.Lag)
	c.store.evict(func(e entry) bool { return !e.isOpen() && e.closed.Before(c.since.Add(-c.Lag)) })
}

func (c *Cache) read(ctx context.Context, query string) error {
	for info, err := range c.reader.Scan(ctx, query) {
		if err == nil {
			err = c.ingest(info, c.now())
		}
		if err != nil {
			return err
		}
	}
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
