package watch

import (
	"context"
	"time"
)

// clockSampleInterval is how often server time is estimated from the last closed workflow. An
// idle fleet has no recent timestamps, so without this the poll window would stay in the past.
// Schedules complete a run every minute.
const clockSampleInterval = time.Minute

// completedQuery filters by status alone, which Visibility stores return newest first.
const completedQuery = "ExecutionStatus = 'Completed'"

// sampleClock observes the close time of the last completed workflow. An empty result or another
// sort order only weakens the estimate.
func (c *Cache) sampleClock(ctx context.Context) error {
	now := c.now()
	if !isDue(now, c.clockSampledAt, clockSampleInterval) {
		return nil
	}
	page, err := c.reader.ListPage(ctx, completedQuery, 1, nil)
	if err != nil {
		return err
	}
	at := c.now()
	for _, info := range page.GetExecutions() {
		c.skew.observe(info.GetCloseTime().AsTime(), at)
	}
	c.clockSampledAt = now
	return nil
}

// A sample expires after one to two skewWindows, because the server's clock may be set back.
const skewWindow = 10 * time.Minute

// clockSkew is a lower bound on how far Temporal's clock is ahead of the local one.
type clockSkew struct {
	known       bool
	lowerBound  time.Duration
	recent      time.Duration // the bound from samples since windowStart
	windowStart time.Time     // local time
}

// observe records a server timestamp and the local time at which it was read.
func (s *clockSkew) observe(server, local time.Time) {
	ahead := server.Sub(local)
	switch {
	case !s.known:
		*s = clockSkew{known: true, lowerBound: ahead, recent: ahead, windowStart: local}
	case local.Sub(s.windowStart) >= skewWindow:
		*s = clockSkew{known: true, lowerBound: max(s.recent, ahead), recent: ahead, windowStart: local}
	default:
		s.lowerBound, s.recent = max(s.lowerBound, ahead), max(s.recent, ahead)
	}
}

// serverTime returns the earliest possible server time at a local time.
func (s *clockSkew) serverTime(local time.Time) time.Time { return local.Add(s.lowerBound) }
