package watch

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var errThrottled = serviceerror.NewResourceExhausted(enums.RESOURCE_EXHAUSTED_CAUSE_RPS_LIMIT, "rate limit exceeded")

// followUntil polls every second, and returns the time until done accepts a listing.
func (v *fakeVisibility) followUntil(c *Cache, done func([]*v1.Proxy) bool) time.Duration {
	v.t.Helper()
	for start := v.now; v.now.Sub(start) < 5*testLag; {
		v.advance(time.Second)
		listing, err := c.Follow(v.t.Context())
		require.NoError(v.t, err)
		if done(listing.Proxies) {
			return v.now.Sub(start)
		}
	}
	require.FailNow(v.t, "the cache never showed the change")
	return 0
}

// followFor polls every second.
func (v *fakeVisibility) followFor(c *Cache, d time.Duration) {
	v.t.Helper()
	end := v.now.Add(d)
	v.followUntil(c, func([]*v1.Proxy) bool { return !v.now.Before(end) })
}

// newPollingCache returns a cache of proxies a and b that knows the server's time exactly, so that its
// windows are at their narrowest.
func newPollingCache(t *testing.T) (*fakeVisibility, *Cache) {
	t.Helper()
	v, c := newTestCache(t, "a", "b")
	v.pageSize = 100
	v.advance(clockSampleInterval)
	v.lastCompleted = v.now
	v.requireProxies(c, withIP("10.0.0.1", "a", "b")...)
	require.Equal(t, v.now, c.changesPolled.server)
	v.queries, v.rows = nil, 0
	return v, c
}

func TestFollow_CallsAndRowsOfABusyMinute(t *testing.T) {
	t.Parallel()
	v, c := newPollingCache(t)
	v.change(v.records[0], "10.0.0.2")
	v.followFor(c, time.Minute)
	require.Len(t, v.queries, 89, "60 for changes, 16 for closes, 4 each for starts, counts and pages, 1 for the clock")
	require.Equal(t, 10+4+4*2, v.rows, "the change is read during the overlap and by each verification")
}

func TestFollow_DelayOfEachEvent(t *testing.T) {
	t.Parallel()
	lacksA := func(all []*v1.Proxy) bool { return len(all) == 1 }
	for name, tc := range map[string]struct {
		event func(*fakeVisibility)
		shows func([]*v1.Proxy) bool
		want  time.Duration
	}{
		"a quick delete": {func(v *fakeVisibility) {
			v.change(v.records[0], "")
			v.closeRun(v.records[0], enums.WORKFLOW_EXECUTION_STATUS_COMPLETED)
		}, lacksA, time.Second},
		"a termination": {func(v *fakeVisibility) { v.closeRun(v.records[0], terminated) }, lacksA, closeInterval},
		"a start without a worker": {
			func(v *fakeVisibility) { v.start("c", "run-c").changed = time.Time{} },
			func(all []*v1.Proxy) bool { return len(all) == 3 }, verifyInterval,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v, c := newPollingCache(t)
			tc.event(v)
			require.Equal(t, tc.want, v.followUntil(c, tc.shows))
		})
	}
}

// A row that Visibility stores late looks the same as one from a server whose clock is behind.
func TestFollow_SeesChangeThatLagsOrIsSkewed(t *testing.T) {
	t.Parallel()
	for lag, want := range map[time.Duration]time.Duration{
		overlap - time.Second: time.Second,
		overlap + time.Second: verifyInterval,
		testLag - time.Second: verifyInterval,
	} {
		v, c := newPollingCache(t)
		v.records[0].ip, v.records[0].changed = "10.0.0.2", v.now.Add(-lag)
		v.afterQuery = func() { c.scanToken = make([]byte, len(v.records)) } // the rolling scan is elsewhere
		got := v.followUntil(c, func(all []*v1.Proxy) bool { return all[0].Status.IP == "10.0.0.2" })
		require.Equal(t, want, got, lag)
	}
}

func TestFollow_LosesNoChangeWhileThrottled(t *testing.T) {
	t.Parallel()
	v, c := newPollingCache(t)
	v.advance(time.Second)
	v.change(v.records[0], "10.0.0.2")
	v.closeRun(v.records[1], terminated)
	v.failure = errThrottled
	for range 12 { // longer than the overlap, but no verification is due
		v.advance(time.Second)
		_, err := c.Follow(t.Context())
		require.Error(t, err)
	}
	v.failure = nil
	v.requireProxies(c, "a 10.0.0.2")
	require.Zero(t, v.scanQueries())
}

func TestFollow_PollsAfterLocalClockGoesBack(t *testing.T) {
	t.Parallel()
	v, c := newPollingCache(t)
	v.advance(time.Second)
	c.now = func() time.Time { return v.now.Add(-2 * time.Hour) }
	c.updatedAt = time.Time{} // compared on the monotonic clock, which the fake lacks
	v.closeRun(v.records[1], terminated)
	v.requireProxies(c, "a 10.0.0.1")
}

func TestFollow_WaitingCallsShareAnUpdate(t *testing.T) {
	t.Parallel()
	const batches = 10
	v, c := newPollingCache(t)
	called, times := c.now(), make(chan time.Time)
	c.now = func() time.Time { return <-times }
	c.mu.Lock() // as during an update
	var calls sync.WaitGroup
	for range batches {
		calls.Go(func() {
			_, err := c.Follow(t.Context())
			assert.NoError(t, err)
		})
		times <- called
	}
	c.now = func() time.Time { return called.Add(time.Second) }
	c.mu.Unlock()
	calls.Wait()
	require.Len(t, v.queries, 1)
}

func TestFollow_SpreadsVerificationOnSlowServer(t *testing.T) {
	t.Parallel()
	v, c := newPollingCache(t)
	for n := range 12 {
		v.start(fmt.Sprintf("c%02d", n), fmt.Sprint(n))
	}
	v.followFor(c, overlap+2*time.Second)
	late := v.start("late", "run-late")
	late.started, late.changed = v.now.Add(-2*overlap), v.now.Add(-2*overlap)
	v.pageSize, v.latency, v.queries = perPage, time.Second, nil
	v.followUntil(c, func(all []*v1.Proxy) bool {
		require.LessOrEqual(t, len(v.queries), 4, "a page and the clock at most, then closes and changes")
		require.Equal(t, v.records[0].ip, all[0].Status.IP, "every update shows the changes")
		v.queries = nil
		v.change(v.records[0], v.now.String())
		return len(all) == len(v.records) && c.verifying == nil
	})
	require.Zero(t, c.mismatches)
}
