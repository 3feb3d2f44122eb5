package hetzner_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestThrottle_SendsNothingUntilTheRetryAfter(t *testing.T) {
	t.Parallel()
	for limit, want := range map[int]time.Duration{3600: 10 * time.Second, 360: 100 * time.Second} {
		f := newFixture(t, hcloudfake.Options{RequestsPerHour: limit})
		f.p.SetClock(func() time.Time { return f.clock.now().Add(-20 * time.Minute) }) // skew must not matter
		f.SetBudget(0)
		err := f.createError(request("a"))
		require.ErrorIs(t, err, providers.ErrQuotaExceeded)
		require.Equal(t, want, providers.RetryAfter(err))

		f.clock.advance(want - time.Second)
		require.Equal(t, time.Second, providers.RetryAfter(f.getError("servers/1/a")))
		require.Len(t, f.sent(), 1)
		f.clock.advance(time.Second)
		f.create(request("a"))
	}
}

func TestThrottle_PausesAfterTheLastRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	id := f.create(request("a"))
	f.SetBudget(1)
	f.get(id)
	require.ErrorIs(t, f.getError(id), providers.ErrQuotaExceeded)
	_, throttled := f.Requests()
	require.Zero(t, throttled)
}

func TestThrottle_WorksWithoutHeaders(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.Faults.Intercept(reply(http.StatusTooManyRequests, "slow down"))
	require.Equal(t, 10*time.Second, providers.RetryAfter(f.getError("servers/1/a")))
}

// TestBudget_CoversAPoolOf100 makes the workflows' calls. Nothing shares the listing that follows
// each NotFound, as the activities would.
func TestBudget_CoversAPoolOf100(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	t.Parallel()
	const size, surge = 100, 10
	f := newFixture(t, hcloudfake.Options{BootTime: 30 * time.Second})
	start := func(n int, generation string) (ids []string) {
		for i := range n {
			ids = append(ids, f.create(request(fmt.Sprint(generation, "-", i))))
		}
		for running := false; !running; f.clock.advance(10 * time.Second) {
			for _, id := range ids {
				running = f.get(id).State == providers.StateRunning
			}
		}
		return ids
	}
	remove := func(ids []string) {
		for _, id := range ids {
			f.get(id)
			f.delete(id)
			require.ErrorIs(t, f.getError(id), providers.ErrNotFound)
			f.list()
		}
	}
	old := start(size, "old")
	var replacements []string
	for i := 0; i < size; i += surge {
		replacements = append(replacements, start(surge, fmt.Sprint("new", i))...)
		remove(old[i : i+surge])
	}
	remove(replacements)
	total, throttled := f.Requests()
	t.Logf("%d requests", total)
	require.Less(t, total, 2400)
	require.Zero(t, throttled)
	require.Empty(t, f.Resources())
}
