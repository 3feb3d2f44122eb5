package fleetview

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// countingSource has as many proxies and Pools as it has been listed. A listing takes 100 ms.
type countingSource struct {
	Source
	follows               atomic.Int64
	throttled, noPoolList atomic.Bool
}

func (s *countingSource) Follow(ctx context.Context) (Listing, error) {
	n := s.follows.Add(1)
	<-time.After(100 * time.Millisecond)
	if s.throttled.Load() || ctx.Err() != nil {
		return Listing{}, fleeterr.ErrUnavailable
	}
	return NewListing(make([]v1.Proxy, n), n), nil
}

func (s *countingSource) ListPools(context.Context, string) ([]v1.Pool, error) {
	if s.noPoolList.Load() {
		return nil, fleeterr.ErrUnavailable
	}
	return make([]v1.Pool, s.follows.Load()), nil
}

func newCountingView() (*View, *countingSource) {
	source := &countingSource{}
	return New(source, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)}), source
}

func TestListProxies_SharesRefreshes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view, source := newCountingView()
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				for range 50 {
					proxies, err := view.ListProxies(t.Context())
					assert.NoError(t, err)
					assert.NotEmpty(t, proxies)
					<-time.After(90 * time.Millisecond)
				}
			})
		}
		clients.Wait()
		require.EqualValues(t, 5, source.follows.Load(), "1,000 lists in five seconds")

		<-time.After(time.Second)
		proxies, err := view.ListProxies(t.Context())
		require.NoError(t, err)
		require.Len(t, proxies, 6, "a list after a pause is fresh")
	})
}

func TestList_OutlastsShortFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view, source := newCountingView()
		list := func(after time.Duration) (proxiesErr, poolsErr error) {
			<-time.After(after)
			_, proxiesErr = view.ListProxies(t.Context())
			_, poolsErr = view.ListPools(t.Context())
			return proxiesErr, poolsErr
		}
		for _, step := range []struct {
			name                  string
			after                 time.Duration
			throttled, noPoolList bool
			proxies, pools        error
		}{
			{"never loaded", 0, true, false, fleeterr.ErrUnavailable, fleeterr.ErrUnavailable},
			{"Pools never loaded", 2 * time.Second, false, true, nil, fleeterr.ErrUnavailable},
			{"loaded", 2 * time.Second, false, false, nil, nil},
			{"short failure", 5 * time.Second, true, false, nil, nil},
			{"long failure", 6 * time.Second, true, false, fleeterr.ErrUnavailable, fleeterr.ErrUnavailable},
			{"only Pools fail", 2 * time.Second, false, true, nil, fleeterr.ErrUnavailable},
			{"recovered", 2 * time.Second, false, false, nil, nil},
		} {
			source.throttled.Store(step.throttled)
			source.noPoolList.Store(step.noPoolList)
			proxiesErr, poolsErr := list(step.after)
			require.Equal(t, step.proxies, proxiesErr, step.name)
			require.Equal(t, step.pools, poolsErr, step.name)
		}
	})
}

func TestListProxies_CancelledCallerDoesNotFailRefresh(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view, source := newCountingView()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := view.ListProxies(ctx)
		require.Error(t, err)
		proxies, err := view.ListProxies(t.Context())
		require.NoError(t, err)
		require.Len(t, proxies, 1)
		require.EqualValues(t, 1, source.follows.Load())
	})
}
