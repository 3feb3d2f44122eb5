package watch

import (
	"context"
	"errors"
	"time"

	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
	"github.com/egressfleet/egressfleet/internal/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Temporal allows a namespace ten Visibility calls a second, and every busy process polls each second.
// So most polls make one call, for the runs that have published. That includes a run that closed soon
// afterwards, as in a quick delete. The rarer events have queries of their own, which are sent less
// often. One query with OR would find them all, but SQLite then reads every retained run.
const (
	// overlap is the Visibility delay that does not delay a change any further.
	overlap = 10 * time.Second
	// closeInterval is how often the cache asks for the runs that closed, such as terminated ones.
	closeInterval = 4 * time.Second
	// verifyInterval is how often it rereads the whole of Lag, including the runs that no worker has
	// picked up, counts the proxies and reads one page of a rolling scan.
	verifyInterval = 15 * time.Second
)

// instant is one moment on both clocks.
type instant struct{ local, server time.Time }

func (c *Cache) instantAt(local time.Time) instant { return instant{local, c.skew.serverTime(local)} }

// isDue allows for a clock that goes backwards.
func isDue(now, last time.Time, interval time.Duration) bool {
	return now.Before(last) || now.Sub(last) >= interval
}

// poll reads the runs that have changed since the last poll.
func (c *Cache) poll(ctx context.Context) error {
	start := c.now()
	if isDue(start, c.verifiedAt, verifyInterval) {
		return c.verify(ctx, start)
	}
	if isDue(start, c.closesPolled.local, closeInterval) {
		if err := c.read(ctx, closedSince(c.closesPolled.server.Add(-overlap))); err != nil {
			return err
		}
		c.closesPolled = c.instantAt(start)
	}
	changed := visibility.AllRuns() + " AND " + proxy.ChangedSince(c.changesPolled.server.Add(-overlap))
	if err := c.read(ctx, changed); err != nil {
		return err
	}
	c.changesPolled = c.instantAt(start)
	return nil
}

func closedSince(t time.Time) string { return visibility.ClosedRuns() + " AND " + proxy.ClosedSince(t) }

// verify reads the runs that closed, started or changed since c.since, and checks the result. Closed
// runs come first, so that a proxy that continues as new meanwhile is not mistaken for a deleted one.
func (c *Cache) verify(ctx context.Context, start time.Time) error {
	// Count first, so that a run that closes during the reads is in both before and the count.
	before := c.store.countOpen(c.since)
	counted, err := c.reader.Temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
		Query: visibility.OpenRuns("") + " AND " + proxy.BegunUntil(c.since),
	})
	if err != nil {
		return fleeterr.Translate(err)
	}
	for _, query := range []string{
		closedSince(c.since),
		visibility.OpenRuns("") + " AND " + proxy.BegunSince(c.since),
		visibility.OpenRuns("") + " AND " + proxy.ChangedSince(c.since),
	} {
		if err := c.read(ctx, query); err != nil {
			return err
		}
	}
	if c.mismatches++; countMatches(counted.GetCount(), before, c.store.countOpen(c.since)) {
		c.mismatches = 0
	}
	c.verifiedAt = start
	if err := errors.Join(c.scanPages(ctx, 1), c.sampleClock(ctx)); err != nil {
		return err
	}
	c.advance(start)
	return nil
}

// advance moves the poll windows after a complete read that began at local time start, and evicts
// tombstones that are too old for a late row to contradict.
func (c *Cache) advance(start time.Time) {
	at := c.instantAt(start)
	c.changesPolled, c.closesPolled, c.since = at, at, at.server.Add(-c.Lag)
	c.store.evict(func(e entry) bool { return !e.isOpen() && e.closed.Before(c.since.Add(-c.Lag)) })
}
