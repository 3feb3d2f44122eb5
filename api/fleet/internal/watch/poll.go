package watch

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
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
	if begins := c.verifying == nil; !begins || isDue(start, c.verifiedAt, verifyInterval) {
		if err := c.verify(ctx, start); err != nil {
			return err
		}
		if begins && c.verifying == nil { // it has read all that the queries below would
			c.changesPolled, c.closesPolled = c.instantAt(start), c.instantAt(start)
			return nil
		}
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

// closedSince returns the query for the runs that closed after t. Temporal's SQL stores index an open run
// as if it closed in the year 9999, so without an upper bound SQLite reads every open run too.
func closedSince(t time.Time) string {
	return visibility.ClosedRuns() + " AND " + proxy.ClosedSince(t) + " AND CloseTime < '2200-01-01T00:00:00Z'"
}
