package watch

import (
	"context"
	"errors"
	"time"

	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// verifyBudget is how long one update works on a verification before it leaves the rest to the next.
// When many proxies change, a verification has many pages and the server is slow, and reading them
// at once would make the view stale.
const verifyBudget = 500 * time.Millisecond

// verification rereads the runs that closed, started or changed since Cache.since, and checks the
// result against a count.
type verification struct {
	start time.Time
	// count is the server's number of open runs, and before the store's at that time.
	count, before int64
	queries       []string // those that remain
	token         []byte   // position in the first
}

// verify begins or continues a verification, in an update that began at start.
func (c *Cache) verify(ctx context.Context, start time.Time) error {
	for {
		var err error
		switch v := c.verifying; {
		case v == nil:
			c.verifying, err = c.beginVerification(ctx, start)
		case len(v.queries) == 0:
			return c.finishVerification(ctx)
		default:
			if err = c.readPage(ctx, v.queries[0], &v.token); err == nil && len(v.token) == 0 {
				v.queries = v.queries[1:]
			}
		}
		if err != nil || c.now().Sub(start) >= verifyBudget {
			return err
		}
	}
}

// beginVerification counts first, so that a run that closes during the reads is in both counts. Closed
// runs come next, so that a proxy that continues as new meanwhile is not mistaken for a deleted one.
func (c *Cache) beginVerification(ctx context.Context, start time.Time) (*verification, error) {
	open := visibility.OpenRuns("") + " AND "
	counted, err := c.reader.Temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
		Query: open + proxy.StartedUntil(c.since),
	})
	if err != nil {
		return nil, temporalerr.Translate(err)
	}
	return &verification{
		start: start, count: counted.GetCount(), before: c.store.countOpen(c.since),
		queries: []string{closedSince(c.since), open + proxy.StartedSince(c.since), open + proxy.ChangedSince(c.since)},
	}, nil
}

func (c *Cache) finishVerification(ctx context.Context) error {
	v := c.verifying
	c.verifying = nil
	c.verifiedAt = v.start
	c.mismatches++
	if countMatches(v.count, v.before, c.store.countOpen(c.since)) {
		c.mismatches = 0
	}
	if err := errors.Join(c.scanPages(ctx, 1), c.sampleClock(ctx)); err != nil {
		return err
	}
	c.advance(v.start)
	return nil
}

// advance moves Cache.since after a complete read that began at local time start, and evicts
// tombstones that are too old for a late row to contradict.
func (c *Cache) advance(start time.Time) {
	c.since = c.skew.serverTime(start).Add(-c.Lag)
	c.store.evict(func(e entry) bool { return !e.isOpen() && e.closed.Before(c.since.Add(-c.Lag)) })
}
