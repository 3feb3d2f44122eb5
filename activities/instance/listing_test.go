package instance

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// listedBackend is a provider behind a listingGate. Each listing takes delay.
type listedBackend struct {
	gate     listingGate
	size     int
	delay    time.Duration
	err      error
	listings atomic.Int32
}

// newCoolingBackend returns a backend of that size, which has just been listed.
func newCoolingBackend(t *testing.T, size int, delay time.Duration) *listedBackend {
	t.Helper()
	b := &listedBackend{size: size, delay: delay}
	_, _, err := b.gate.shared(t.Context(), b.list)
	require.NoError(t, err)
	b.listings.Store(0)
	return b
}

func (b *listedBackend) list(ctx context.Context) (providers.Inventory, error) {
	b.listings.Add(1)
	select {
	case <-time.After(b.delay):
	case <-ctx.Done():
		return providers.Inventory{}, ctx.Err()
	}
	if b.err != nil {
		return providers.Inventory{}, b.err
	}
	return providers.Inventory{Instances: make([]providers.Instance, b.size)}, nil
}

// confirm runs n concurrent calls of batched, and returns how many got a listing.
func (b *listedBackend) confirm(ctx context.Context, n int) int {
	var served atomic.Int32
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			if all, err := b.gate.batched(ctx, b.list); err == nil && len(all.Instances) == b.size {
				served.Add(1)
			}
		})
	}
	wg.Wait()
	return int(served.Load())
}

func TestListingGate_ListsForABatchOnlyIfThatSavesRequests(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		size                      int
		delay                     time.Duration
		callers, served, listings int
	}{
		"too few for a small fleet": {size: 150, callers: 9},
		"enough for a small fleet":  {size: 150, callers: 10, served: 10, listings: 1},
		"too few for a large fleet": {size: 1000, callers: 19},
		"two batches and a rest":    {size: 1000, callers: 45, served: 40, listings: 2},
		"longer than batchWait":     {size: 1000, delay: 3 * time.Second, callers: 20, served: 20, listings: 1},
		"slow listing":              {size: 1000, delay: 5 * time.Second, callers: 20},
		"too many would wait":       {size: 2050, callers: 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newCoolingBackend(t, tc.size, tc.delay)
				require.Equal(t, tc.served, b.confirm(t.Context(), tc.callers))
				require.EqualValues(t, tc.listings, b.listings.Load())
			})
		})
	}
}

func TestListingGate_DoesNotCountCallersThatLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newCoolingBackend(t, 150, 0)
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		require.Zero(t, b.confirm(t.Context(), 9)+b.confirm(cancelled, 1)+b.confirm(t.Context(), 9))
		require.Zero(t, b.listings.Load())
		require.Equal(t, 10, b.confirm(t.Context(), 10))
	})
}

func TestListingGate_StopsBatchesWhenAListingFails(t *testing.T) {
	t.Parallel()
	for name, breakBackend := range map[string]func(*listedBackend){
		"an error": func(b *listedBackend) { b.err = errors.New("throttled") },
		"a hang":   func(b *listedBackend) { b.delay = time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newCoolingBackend(t, 150, 0)
				breakBackend(b)
				require.Zero(t, b.confirm(t.Context(), 10)+b.confirm(t.Context(), 10))
				_, _, err := b.gate.shared(t.Context(), b.list)
				require.ErrorIs(t, err, errListingCooldown)
				require.EqualValues(t, 1, b.listings.Load())
			})
		})
	}
}

func TestListingGate_EndsCooldownOnceTheFleetIsSmall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newCoolingBackend(t, 150, 0)
		b.size = largeListing
		require.Equal(t, 10, b.confirm(t.Context(), 10))
		_, _, err := b.gate.shared(t.Context(), b.list)
		require.NoError(t, err)
	})
}
