package health

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// startTimes runs n batches that each take d without any progress, and returns when they started, in order.
func startTimes(ctx context.Context, n int, d time.Duration) []time.Duration {
	return startTimesWorking(ctx, n, 0, d)
}

// startTimesWorking is startTimes for batches whose probes keep ending for the first part of their time.
func startTimesWorking(ctx context.Context, n int, working, waiting time.Duration) []time.Duration {
	const step = 300 * time.Millisecond
	var s stagger
	var wg sync.WaitGroup
	begin, starts := time.Now(), make([]time.Duration, n)
	for i := range starts {
		wg.Go(func() {
			var progress atomic.Bool
			defer s.await(ctx, &progress)()
			starts[i] = time.Since(begin)
			for range working / step {
				<-time.After(step)
				progress.Store(true)
			}
			<-time.After(waiting)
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

func TestStagger_WaitsForWorkingBatchWhileThereIsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const working = 2400 * time.Millisecond
		require.Equal(t, []time.Duration{0, working, 2 * working}, startTimesWorking(t.Context(), 3, working, 0))

		withHanging := startTimesWorking(t.Context(), 2, working, 25*time.Second)
		require.Equal(t, []time.Duration{0, 4 * time.Second}, withHanging, "after a whole second without progress")

		for _, batches := range []int{5, 15, 21} {
			starts := startTimesWorking(t.Context(), batches, time.Minute, 0)
			require.LessOrEqual(t, slices.Max(starts), maxStaggerDelay)
			require.Len(t, slices.Compact(starts), batches, "no two batches start together")
		}
	})
}
