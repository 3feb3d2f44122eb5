package health

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// startTimes runs n batches that each take d, and returns when they started, in order.
func startTimes(ctx context.Context, n int, d time.Duration) []time.Duration {
	var s stagger
	var wg sync.WaitGroup
	begin, starts := time.Now(), make([]time.Duration, n)
	for i := range starts {
		wg.Go(func() {
			defer s.await(ctx)()
			starts[i] = time.Since(begin)
			<-time.After(d)
		})
	}
	wg.Wait()
	slices.Sort(starts)
	return starts
}

func TestStagger_SpreadsBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const quick, hanging = headStart / 4, 25 * time.Second
		require.Equal(t, []time.Duration{0, quick, 2 * quick}, startTimes(t.Context(), 3, quick))
		require.Equal(t, []time.Duration{0, headStart, 2 * headStart}, startTimes(t.Context(), 3, hanging))
		require.Equal(t, maxStaggerDelay, slices.Max(startTimes(t.Context(), 100, hanging)))

		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		require.Equal(t, []time.Duration{0, 0, 0}, startTimes(cancelled, 3, hanging))
	})
}
