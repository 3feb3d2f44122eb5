package fleetview

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// limitedSource makes one call per listing. Like the SDK, it retries a call that the limit refuses.
type limitedSource struct {
	Source
	limit                       *rate.Limiter
	follows, poolLists, refused atomic.Int64
}

func (s *limitedSource) call(ctx context.Context) error {
	for !s.limit.Allow() {
		jitter := time.Duration(s.refused.Add(1)*37%160-80) * time.Millisecond
		select {
		case <-time.After(400*time.Millisecond + jitter + time.Microsecond):
		case <-ctx.Done():
			return fleeterr.ErrUnavailable
		}
	}
	return nil
}

func (s *limitedSource) Follow(ctx context.Context) (Listing, error) {
	s.follows.Add(1)
	return NewListing(nil, 1), s.call(ctx)
}

func (s *limitedSource) ListPools(ctx context.Context, _ string) ([]v1.Pool, error) {
	return make([]v1.Pool, s.poolLists.Add(1)), s.call(ctx)
}

func (s *limitedSource) Bans(context.Context, int64) (feedbackmsg.Snapshot, error) {
	return feedbackmsg.Snapshot{}, nil
}

// runWatched runs a watched view until the test ends.
func runWatched(t *testing.T, source *limitedSource, poolsAwaited func() bool) *View {
	t.Helper()
	view := New(source, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
	view.SetPoolsAwaited(poolsAwaited)
	var running sync.WaitGroup
	running.Go(func() { view.Run(t.Context(), func() bool { return true }) })
	t.Cleanup(running.Wait)
	return view
}

func never() bool { return false }

func TestRun_SlowsDownWhileThrottled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &limitedSource{limit: rate.NewLimiter(10, 10)}
		var views []*View
		for range 15 { // would make 18 calls a second
			views = append(views, runWatched(t, source, never))
			<-time.After(67 * time.Millisecond)
		}
		<-time.After(10 * time.Second)
		source.refused.Store(0)
		for range 60 {
			<-time.After(time.Second)
			for _, view := range views {
				state, loaded := view.Current()
				require.True(t, loaded && !state.Stale, "age %s", state.Age)
			}
		}
		require.Less(t, source.refused.Load(), int64(600), "fewer calls are refused than accepted")

		source.limit.SetLimit(rate.Inf)
		<-time.After(10 * time.Second)
		source.follows.Store(0)
		<-time.After(10 * time.Second)
		require.EqualValues(t, 10*len(views), source.follows.Load(), "every second again")
	})
}

func TestRun_ListsPoolsFasterWhileWanted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &limitedSource{limit: rate.NewLimiter(rate.Inf, 0)}
		var awaited atomic.Bool
		view := runWatched(t, source, awaited.Load)
		listsDuring := func(d time.Duration) int64 {
			before := source.poolLists.Load()
			<-time.After(d)
			return source.poolLists.Load() - before
		}
		<-time.After(time.Second / 2)
		require.EqualValues(t, 4, listsDuring(20*time.Second))
		awaited.Store(true)
		require.EqualValues(t, 10, listsDuring(20*time.Second))
		awaited.Store(false)
		require.Zero(t, listsDuring(3*time.Second))

		before := source.poolLists.Load()
		for range 3 {
			pools, err := view.ListPools(t.Context())
			require.NoError(t, err)
			require.Len(t, pools, int(before)+1, "the first list catches up, and the others share it")
		}
		require.EqualValues(t, 1, listsDuring(3*time.Second))
	})
}

// hangingPools lists a changing fleet, and its Pools until hang is set.
type hangingPools struct {
	countingSource
	hang bool
}

func (s *hangingPools) ListPools(ctx context.Context, _ string) ([]v1.Pool, error) {
	if s.hang {
		<-ctx.Done()
	}
	return nil, ctx.Err()
}

func TestRefresh_DoesNotHoldProxiesBackForPools(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &hangingPools{}
		view := New(source, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
		view.Refresh(t.Context())
		<-time.After(refreshInterval)
		source.hang = true
		var refresh sync.WaitGroup
		refresh.Go(func() { view.Refresh(t.Context()) })
		defer refresh.Wait()
		<-time.After(time.Second)
		state, _ := view.Current()
		require.Len(t, state.Proxies, 2)
	})
}

// troubledSource is a limitedSource whose listing of the proxies takes time, and may fail.
type troubledSource struct {
	limitedSource
	delay time.Duration
	err   error
}

func (s *troubledSource) Follow(ctx context.Context) (Listing, error) {
	listing, _ := s.limitedSource.Follow(ctx)
	<-time.After(s.delay)
	return listing, s.err
}

func TestHurry_RefreshesEarlyUnlessVisibilityIsInTrouble(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		delay                      time.Duration
		err                        error
		wantFollows, wantPoolLists int64
	}{
		"quick":   {wantFollows: 15, wantPoolLists: 15},
		"slow":    {delay: 100 * time.Millisecond, wantFollows: 2, wantPoolLists: 2},
		"failing": {err: fleeterr.ErrUnavailable, wantFollows: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				source := &troubledSource{delay: row.delay, err: row.err}
				source.limit = rate.NewLimiter(rate.Inf, 0)
				view := New(source, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
				var running sync.WaitGroup
				running.Go(func() { view.Run(t.Context(), func() bool { return true }) })
				t.Cleanup(running.Wait)

				for range 70 { // ends before the first tick
					<-time.After(hurriedPause / 5)
					view.Hurry()
				}
				synctest.Wait()
				require.Equal(t, row.wantFollows, source.follows.Load())
				require.Equal(t, row.wantPoolLists, source.poolLists.Load())
			})
		})
	}
}
