package fleet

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
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// DefaultLag is the Visibility delay that is tolerated without missing a change. Every poll
	// re-reads this window.
	DefaultLag = time.Minute
	// verifyInterval is how often the cache counts the proxies and reads one page of a rolling
	// scan, to repair anything that polling missed.
	verifyInterval = 5 * time.Second
	// maxMismatches consecutive wrong counts force a full scan. A single one may be lag.
	maxMismatches = 2
)

// WithLag sets the Visibility delay that Follow tolerates. The default is one minute.
func WithLag(d time.Duration) Option {
	return func(c *Client) { c.cache.lag = d }
}

// Listing is a list of all proxies with an open workflow.
type Living struct {
	// Revision changes whenever Proxies does. It is local to one cache; 0 means unknown.
	Revision int64
	Proxies  []*v1.Proxy // sorted by namespace and name; read-only
}

// NewListing returns a Listing that points into proxies.
func LivingOf(proxies []v1.Proxy, revision int64) Living {
	l := Living{Revision: revision, Proxies: make([]*v1.Proxy, len(proxies))}
	for i := range proxies {
		l.Proxies[i] = &proxies[i]
	}
	return l
}

// Follow updates the cache and returns all proxies. It queries only for changes, unless a proxy
// runs on an older worker that does not set ProxyChanged. Calls are serialised, and a failed
// call loses no change.
func (c *Client) Follow(ctx context.Context) (Living, error) {
	f := c.cache
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.update(ctx); err != nil {
		return Living{}, err
	}
	if f.listing.Revision != f.store.revision {
		f.listing = Living{Revision: f.store.revision, Proxies: f.store.proxies()}
	}
	return f.listing, nil
}

// Cache is an incrementally updated copy of all proxies. It is safe for concurrent use.
type Cache struct {
	mu     sync.Mutex
	client *Client
	lag    time.Duration
	now    func() time.Time

	store      store
	interned   interner
	skew       clockSkew
	listing    Living
	scanned    bool      // a full scan has completed
	since      time.Time // server time up to which all changes are known
	mismatches int       // consecutive wrong counts
	// scan numbers the scans, and scanToken is the position of the rolling one.
	scan           int
	scanToken      []byte
	verifiedAt     time.Time
	clockSampledAt time.Time
}

func newCache(c *Client) *Cache {
	return &Cache{
		client: c, lag: DefaultLag, now: time.Now,
		store: store{entries: map[string]entry{}, revision: 1}, interned: interner{},
	}
}

// update refreshes the store. A full scan is followed by a poll for changes made during it.
func (f *Cache) update(ctx context.Context) error {
	if f.needsFullScan() {
		if err := f.fullScan(ctx); err != nil || f.needsFullScan() {
			return err
		}
	}
	err := f.pollChanges(ctx)
	if HasType[*serviceerror.InvalidArgument](err) { // the ProxyChanged attribute was removed
		return f.fullScan(ctx)
	}
	return err
}

// needsFullScan reports whether polling alone could miss changes.
func (f *Cache) needsFullScan() bool {
	return !f.scanned || !f.skew.known || f.mismatches >= maxMismatches || f.store.hasUndated(f.since)
}

func (f *Cache) fullScan(ctx context.Context) error {
	start := f.now()
	f.scan++
	f.scanned = false
	if err := f.read(ctx, OpenRuns("")); err != nil {
		return err
	}
	if err := f.sampleClock(ctx); err != nil {
		return err
	}
	f.finishScan()
	f.scanned, f.mismatches, f.verifiedAt = true, 0, start
	f.advance(start)
	return nil
}

// pollChanges reads the runs that closed, started or changed. Closed runs come first, so that a
// proxy that continues as new during the poll is not mistaken for a deleted one.
func (f *Cache) pollChanges(ctx context.Context) error {
	start, due := f.now(), f.verifyDue()
	before, count := f.store.countOpen(f.since), int64(0)
	if due { // count first, so that a run that closes during the poll is in both before and count
		resp, err := f.client.temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
			Query: OpenRuns("") + " AND " + proxy.BegunUntil(f.since),
		})
		if err != nil {
			return Translate(err)
		}
		count = resp.GetCount()
	}
	for _, query := range []string{
		runsQuery("!=", "") + " AND " + proxy.ClosedSince(f.since),
		OpenRuns("") + " AND " + proxy.BegunSince(f.since),
		OpenRuns("") + " AND " + proxy.ChangedSince(f.since),
	} {
		if err := f.read(ctx, query); err != nil {
			return err
		}
	}
	if due {
		f.checkCount(count, before)
		if err := errors.Join(f.scanNextPage(ctx, start), f.sampleClock(ctx)); err != nil {
			return err
		}
	}
	f.advance(start)
	return nil
}

func (f *Cache) verifyDue() bool {
	elapsed := f.now().Sub(f.verifiedAt)
	return elapsed < 0 || elapsed >= verifyInterval
}

// checkCount compares the server's count with the store's size before and after a poll.
func (f *Cache) checkCount(count, before int64) {
	if countMatches(count, before, f.store.countOpen(f.since)) {
		f.mismatches = 0
		return
	}
	f.mismatches++
}

// scanNextPage advances the rolling scan by one page.
func (f *Cache) scanNextPage(ctx context.Context, now time.Time) error {
	f.verifiedAt = now
	if len(f.scanToken) == 0 {
		f.scan++
	}
	page, err := f.client.ListPage(ctx, OpenRuns(""), PageSize, f.scanToken)
	if err != nil {
		f.scanToken = nil // the token may have expired
		return err
	}
	at := f.now()
	for _, info := range page.GetExecutions() {
		if err := f.ingest(info, at); err != nil {
			return err
		}
	}
	if f.scanToken = page.GetNextPageToken(); len(f.scanToken) == 0 {
		f.finishScan()
	}
	return nil
}

// finishScan evicts open runs that the scan did not return.
func (f *Cache) finishScan() {
	f.store.evict(func(e entry) bool { return e.isOpen() && e.scan != f.scan })
}

// advance moves the poll window after an update that began at local time start, and evicts
// tombstones that are too old for a late row to contradict.
func (f *Cache) advance(start time.Time) {
	f.since = f.skew.serverTime(start).Add(-f.lag)
	f.store.evict(func(e entry) bool { return !e.isOpen() && e.closed.Before(f.since.Add(-f.lag)) })
}

func (f *Cache) read(ctx context.Context, query string) error {
	for info, err := range f.client.Scan(ctx, query) {
		if err == nil {
			err = f.ingest(info, f.now())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ingest merges a Visibility row, read at local time at, into the store.
func (f *Cache) ingest(info *workflow.WorkflowExecutionInfo, at time.Time) error {
	id, r := info.GetExecution().GetWorkflowId(), rowOf(info)
	f.skew.observe(r.latest(), at)
	prev, known := f.store.entries[id]
	next := entry{row: r, scan: f.scan}
	switch classify(prev, known, r) {
	case actionIgnore:
		if next = prev; r.run == prev.run {
			next.scan = f.scan
		}
	case actionKeep:
		next.proxy = prev.proxy
	case actionUpdate:
		p, err := f.decode(prev, r, info)
		if err != nil {
			return err
		}
		next.proxy = p
	case actionRemove:
	}
	f.store.put(id, next)
	return nil
}

// decode returns a row's proxy, reusing the previous one if the memo is unchanged. A corrupt
// memo is skipped. A missing codec key is an error, because it could hide most of the fleet.
func (f *Cache) decode(prev entry, r row, info *workflow.WorkflowExecutionInfo) (*v1.Proxy, error) {
	if prev.run == r.run && prev.memoHash == r.memoHash && prev.proxy != nil {
		return prev.proxy, nil
	}
	p, err := f.client.Proxy(info)
	switch {
	case err == nil:
		f.interned.internProxy(&p)
		return &p, nil
	case codec.IsUnreadable(err):
		return nil, err
	default:
		return nil, nil //nolint:nilnil // it is there, and not shown
	}
}
