package fleetview

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// laggingPools has one Pool, whose listing may differ from primary storage.
type laggingPools struct {
	slowSource
	listed  []v1.Pool
	stored  *v1.Pool
	listErr error
}

func (s *laggingPools) ListPools(context.Context, string) ([]v1.Pool, error) {
	return s.listed, s.listErr
}

func (s *laggingPools) GetPool(context.Context, string, string) (v1.Pool, error) {
	if s.stored == nil {
		return v1.Pool{}, fleeterr.ErrNoPool
	}
	return *s.stored, nil
}

func TestPools_ShowWritesUntilTheListingCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		generation := func(n int64) v1.Pool { return v1.Pool{Metadata: v1.Metadata{Name: "shop", Generation: n}} }
		source := &laggingPools{listed: []v1.Pool{generation(1)}, stored: new(generation(3))}
		v := New(source, Options{Logger: slog.New(slog.DiscardHandler), Clock: SystemClock{}})
		after := func(d time.Duration) []v1.Pool {
			<-time.After(d)
			v.Refresh(t.Context())
			pools, _ := v.Pools()
			return pools
		}
		_, loaded := v.Pools()
		require.False(t, loaded)
		require.Equal(t, source.listed, after(0))

		v.RecordPool(t.Context(), generation(2))
		require.Equal(t, []v1.Pool{generation(3)}, after(0), "primary storage wins over a repeated receipt")
		source.stored = nil
		require.Empty(t, after(poolInterval))
		source.listed = []v1.Pool{generation(4)}
		require.Equal(t, source.listed, after(poolFollowFor))
		source.listed, source.listErr = nil, fleeterr.ErrUnavailable
		require.Equal(t, []v1.Pool{generation(4)}, after(poolInterval), "a failed listing keeps the last one")
		require.NoError(t, v.PoolsFailure())
		after(staleAfter)
		require.ErrorIs(t, v.PoolsFailure(), fleeterr.ErrUnavailable)
		source.listErr = nil
		after(poolInterval)
		require.NoError(t, v.PoolsFailure())
	})
}

// congestedSource takes the same time for every listing.
type congestedSource struct {
	countingSource
	delay time.Duration
}

func (s *congestedSource) wait(ctx context.Context) error {
	select {
	case <-time.After(s.delay):
		return nil
	case <-ctx.Done():
		return fleeterr.ErrUnavailable
	}
}

func (s *congestedSource) Follow(ctx context.Context) (Listing, error) {
	return NewListing(nil, 1), s.wait(ctx)
}

func (s *congestedSource) ListPools(ctx context.Context, _ string) ([]v1.Pool, error) {
	return make([]v1.Pool, 1), s.wait(ctx)
}

func TestPools_LoadWhileVisibilityIsSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &congestedSource{delay: 2 * minRefreshTimeout}
		v := New(source, Options{Logger: slog.New(slog.DiscardHandler), Clock: SystemClock{}})
		v.Refresh(t.Context())
		pools, _ := v.Pools()
		require.Len(t, pools, 1)
	})
}
