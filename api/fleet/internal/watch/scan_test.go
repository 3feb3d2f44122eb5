package watch

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// newLargeCache returns a loaded cache with too many proxies to scan in one update.
func newLargeCache(t *testing.T) (*fakeVisibility, *Cache) {
	t.Helper()
	v, c := newTestCache(t)
	v.pageSize = visibility.PageSize
	for n := range (repairPages + 2) * visibility.PageSize {
		name := fmt.Sprintf("p%04d", n)
		v.start(name, "run-"+name)
	}
	v.advance(time.Hour)
	v.lastCompleted = v.now
	v.followFor(c, time.Second)
	v.queries = nil
	return v, c
}

// throttleAfter lets n queries pass and refuses the rest.
func (v *fakeVisibility) throttleAfter(n int) {
	if v.failure = nil; n == 0 {
		v.failure = errThrottled
		return
	}
	v.afterQuery = func() { v.throttleAfter(n - 1) }
}

func TestFollow_ResumesThrottledFirstScan(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}
	v, c := newTestCache(t)
	for _, name := range names {
		v.start(name, "run-"+name)
	}
	for range 2 {
		v.throttleAfter(2)
		_, err := c.Follow(t.Context())
		require.ErrorIs(t, err, fleeterr.ErrUnavailable, "a partial fleet is not a result")
		v.advance(time.Second)
	}
	v.change(v.records[3], "10.0.0.2")
	v.advance(2 * testLag)
	v.failure = nil
	v.records[11].changed = v.now // keeps the server's time known
	want := withIP("10.0.0.1", names...)
	want[3] = "d 10.0.0.2" // changed after its page was read
	v.requireProxies(c, want...)
	require.Equal(t, 4+2+1, v.scanQueries(), "four pages, two refusals and the rolling scan")
}

func TestFollow_RestartsFirstScanOnExpiredToken(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d"}
	v, c := newTestCache(t)
	for _, name := range names {
		v.start(name, "run-"+name)
	}
	v.expired = true
	_, err := c.Follow(t.Context())
	require.ErrorContains(t, err, "expired")
	v.expired, v.records[0].hidden = false, true
	v.requireProxies(c, withIP("10.0.0.1", names[1:]...)...)
}

func TestFollow_KeepsPollingDuringRepairOfLargeFleet(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	t.Parallel()
	for name, fault := range map[string]func(*record){
		"a deleted workflow": func(r *record) { r.hidden = true },
		"an older worker":    func(r *record) { r.run, r.started, r.ip = "next", r.started.Add(time.Second), "10.0.0.9" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v, c := newLargeCache(t)
			last := len(v.records) - 1
			fault(v.records[last])
			for repaired, n := false, 0; !repaired || n < 20; n++ {
				require.Less(t, n, 40, "the fault was not repaired")
				ip := fmt.Sprintf("10.0.1.%d", n)
				v.change(v.records[last-1], ip)
				v.advance(5 * time.Second)
				v.queries = nil
				listing, err := c.Follow(t.Context())
				require.NoError(t, err)
				require.Equal(t, ip, listing.Proxies[last-1].Status.IP)
				require.LessOrEqual(t, len(v.queries)-v.scanQueries(), 6)
				require.LessOrEqual(t, v.scanQueries(), repairPages+1)
				repaired = len(listing.Proxies) == last || listing.Proxies[last].Status.IP == "10.0.0.9"
			}
		})
	}
}

func TestFollow_DoesNotScanForRunThatAwaitsWorker(t *testing.T) {
	t.Parallel()
	v, c := newPollingCache(t)
	r := v.start("c", "run-c")
	r.changed, r.phase, r.ip = time.Time{}, v1.PhasePending, ""
	v.followFor(c, 2*testLag)
	require.EqualValues(t, 2*testLag/verifyInterval, v.scanQueries(), "only the rolling scan")

	r.phase, r.ip = v1.PhaseRunning, "10.0.0.2" // it runs, but stays undated
	v.followFor(c, verifyInterval)
	r.ip = "10.0.0.3"
	require.Equal(t, time.Second, v.followUntil(c, func(all []*v1.Proxy) bool { return all[2].Status.IP == r.ip }))
}
