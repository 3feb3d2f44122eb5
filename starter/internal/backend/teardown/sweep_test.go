package teardown

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

// faultyBackend holds instances by ID. Its hooks receive the number of the listing, from 1.
type faultyBackend struct {
	providers.Provider
	list    func(ctx context.Context, n int) error
	delete  func(ctx context.Context, n int, id string) error
	omitted []string
	stuck   string // its delete is accepted and never finishes

	pending  []string
	mu       sync.Mutex
	ids      []string
	listings int
}

func (b *faultyBackend) Inventory(ctx context.Context) (providers.Inventory, error) {
	b.listings++
	if b.list != nil {
		if err := b.list(ctx, b.listings); err != nil {
			return providers.Inventory{}, err
		}
	}
	inventory := providers.Inventory{Omitted: slices.Concat(b.omitted, b.pending), Pending: b.pending}
	for _, id := range b.ids {
		inventory.Instances = append(inventory.Instances, providers.Instance{ID: id})
	}
	return inventory, nil
}

func (b *faultyBackend) Delete(ctx context.Context, id string) error {
	if b.delete != nil {
		if err := b.delete(ctx, b.listings, id); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ids = slices.DeleteFunc(b.ids, func(other string) bool { return other == id && id != b.stuck })
	return nil
}

func (b *faultyBackend) sweep(ctx context.Context) error {
	b.ids = []string{"a", "b", "c"}
	s := Sweep{
		Provider: b, Retries: retry.Begin(retry.Limit, func(string) {}),
		MayHaveUsed: func(location string) bool { return location != "zones/far" },
		Claim: func(_ context.Context, listed []providers.Instance, _ Gaps) ([]providers.Instance, error) {
			return listed, nil
		},
	}
	return s.Run(ctx)
}

func failIf(fail bool, class providers.Class) error {
	if !fail {
		return nil
	}
	return providers.Wrap(class, "call", "p", "", errors.New("injected"))
}

func throttled(delay time.Duration) error {
	return providers.Wrap(providers.ErrQuotaExceeded, "call", "p", "", providers.WithRetryAfter(errors.New("429"), delay))
}

func hangIf(ctx context.Context, hang bool) error {
	if hang {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestSweep_DeletesWhatItCanAndVerifiesOnlyAnEmptyBackend(t *testing.T) {
	t.Parallel()
	type ctx = context.Context
	all := []string{"a", "b", "c"}
	for name, c := range map[string]struct {
		backend  *faultyBackend
		wantErr  string
		left     []string
		listings int // unchecked if zero
	}{
		"transient listing": {backend: &faultyBackend{
			list: func(_ ctx, n int) error { return failIf(n < 50, providers.ErrTransient) },
		}},
		"transient delete": {backend: &faultyBackend{
			delete: func(_ ctx, n int, _ string) error { return failIf(n < 3, providers.ErrTransient) },
		}},
		"throttled but progressing": {backend: &faultyBackend{delete: func(_ ctx, n int, id string) error {
			return failIf(n < map[string]int{"a": 4, "b": 8, "c": 12}[id], providers.ErrQuotaExceeded)
		}}},
		"outage": {
			&faultyBackend{list: func(ctx, int) error { return failIf(true, providers.ErrTransient) }},
			"injected", all, 63, // within retry.Limit: after 1, 2, 4 and 8 seconds, and then every 10
		},
		"refused credentials": {
			&faultyBackend{list: func(ctx, int) error { return failIf(true, providers.ErrPermanent) }}, "injected", all, 1,
		},
		"throttled beyond the limit": {
			&faultyBackend{list: func(ctx, int) error { return throttled(time.Hour) }}, "in 1h0m0s", all, 1,
		},
		"hanging listing": {
			&faultyBackend{list: func(c ctx, _ int) error { return hangIf(c, true) }},
			"deadline", all, 9, // each listing also takes CallTimeout
		},
		"partial listing": {&faultyBackend{omitted: []string{"zones/b"}}, "cannot read zones/b", nil, 0},
		"unused location": {backend: &faultyBackend{omitted: []string{"zones/far"}}, listings: 2},
		"protected instance": {
			&faultyBackend{delete: func(_ ctx, _ int, id string) error { return failIf(id == "a", providers.ErrPermanent) }},
			"injected",
			[]string{"a"},
			2,
		},
		"hanging delete": {
			&faultyBackend{delete: func(c ctx, _ int, id string) error { return hangIf(c, id == "a") }},
			"deadline",
			[]string{"a"},
			0,
		},
		"endless delete": {&faultyBackend{stuck: "b"}, "1 accepted deletes have not finished", []string{"b"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				if err := c.backend.sweep(t.Context()); c.wantErr == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, c.wantErr)
				}
				require.ElementsMatch(t, c.left, c.backend.ids)
				if c.listings > 0 {
					require.Equal(t, c.listings, c.backend.listings)
				}
			})
		})
	}
}

func TestSweep_HonoursRetryAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reopens := time.Now().Add(3 * time.Minute)
		b := &faultyBackend{list: func(context.Context, int) error {
			if wait := time.Until(reopens); wait > 0 {
				return throttled(wait)
			}
			return nil
		}}
		require.NoError(t, b.sweep(t.Context()))
		require.Equal(t, 3, b.listings, "one that is refused, one to delete and one to verify")
	})
}

func TestSweep_WaitsForAPendingCreateAndDeletesItsInstance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &faultyBackend{pending: []string{"late"}}
		b.list = func(_ context.Context, listing int) error {
			if listing == 10 {
				b.pending, b.ids = nil, []string{"late"}
			}
			return nil
		}
		require.NoError(t, b.sweep(t.Context()))
		require.Greater(t, b.listings, 10)
		require.Empty(t, b.ids)

		b = &faultyBackend{pending: []string{"late"}}
		require.ErrorContains(t, b.sweep(t.Context()), "these creates have not finished: late")
	})
}

func TestSweep_DoesNotRepeatADeleteThatWasRefusedForGood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		refusals := 0
		b := &faultyBackend{delete: func(_ context.Context, _ int, id string) error {
			if id == "a" {
				refusals++
			}
			return failIf(id == "a", providers.ErrPermanent)
		}}
		require.ErrorContains(t, b.sweep(t.Context()), "injected")
		require.Equal(t, 2, b.listings)
		require.Equal(t, 1, refusals)
	})
}

// minimalBackend has none of the optional interfaces.
type minimalBackend struct{ providers.Provider }

func (minimalBackend) ListByTag(context.Context) ([]providers.Instance, error) {
	return []providers.Instance{{ID: "a"}}, nil
}

func TestList_NeedsNoInventory(t *testing.T) {
	t.Parallel()
	listed, err := List(t.Context(), minimalBackend{}, nil)
	require.NoError(t, err)
	require.Equal(t, Resources{Instances: []providers.Instance{{ID: "a"}}}, listed)
}
