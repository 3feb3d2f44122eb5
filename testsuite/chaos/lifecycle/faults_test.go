package lifecycle

import (
	"context"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func testInjector(t *testing.T) *injector {
	t.Helper()
	return newInjector(newBackend(), rand.New(rand.NewPCG(1, 1)))
}

func TestInjector_IsDeterministic(t *testing.T) {
	t.Parallel()
	a, b := testInjector(t), testInjector(t)
	for range 1000 {
		require.Equal(t, a.draw(providers.OpGet, "x").name, b.draw(providers.OpGet, "x").name)
	}
	require.Equal(t, a.String(), b.String())
	require.NotEmpty(t, a.String())
}

func TestInjector_LimitsOneTimeFaults(t *testing.T) {
	t.Parallel()
	f := testInjector(t)
	liveID, deleting := create(t, f.backend, zones[0], 1), create(t, f.backend, zones[1], 1)
	require.NoError(t, f.backend.Delete(t.Context(), deleting))
	for range 10_000 {
		f.draw(providers.OpGet, liveID)
		f.draw(providers.OpGet, deleting)
		f.draw(providers.OpGet, "zone-c/nobody")
		f.draw(providers.OpCreate, testUID)
	}
	require.Equal(t, 1, f.counts["get "+falseNotFound], "deleting and missing instances get no false NotFound")
	require.Equal(t, 1, f.counts["create "+lateFailure])
}

func TestInjector_CoversAllFaultsUntilHealed(t *testing.T) {
	t.Parallel()
	f := testInjector(t)
	require.NotEmpty(t, f.missing(), "nothing has happened yet")
	id := create(t, f.backend, zones[0], 1)
	for op := range faultTable() {
		for range forceAfterCalls * len(faultTable()[op]) {
			f.draw(op, id)
		}
	}
	require.Empty(t, f.missing())
	f.heal()
	for range 10_000 {
		require.Empty(t, f.draw(providers.OpCreate, "y").name)
	}
}

func TestCallWithFault_LostResponseReachesBackend(f *testing.T) {
	f.Parallel()
	for _, fault := range faultTable()[providers.OpCreate] {
		b := newBackend()
		ctx, cancel := context.WithCancel(f.Context())
		if fault.name == "slow" {
			fault.before = func(context.Context) error { return nil }
		}
		if fault.name == "hang" || fault.name == "hang after success" {
			if fault.after == nil {
				cancel()
			} else {
				fault.after = func(ctx context.Context) error { cancel(); <-ctx.Done(); return ctx.Err() }
			}
		}
		_, err := callWithFault(ctx, fault, providers.OpCreate, func(ctx context.Context) (string, error) {
			return b.Create(ctx, createRequest(zones[0], 1))
		})
		instances, _ := b.snapshot()
		acted := fault.before == nil || fault.name == "slow"
		require.Equal(f, acted, len(instances) == 1, fault.name)
		if fault.name != "slow" && fault.name != lateFailure {
			require.Error(f, err, fault.name)
			require.Equal(f, "create", providersOp(f, err), fault.name)
		}
		cancel()
	}
}

func providersOp(t *testing.T, err error) string {
	t.Helper()
	e := &providers.Error{}
	require.ErrorAs(t, err, &e)
	return e.Op
}
