package cli

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// poolDrainFleet lets its Pools act on their spec between two polls.
type poolDrainFleet struct {
	*drainFleet
	stalled bool
}

func (f poolDrainFleet) List(ctx context.Context, namespace string) ([]v1.Proxy, error) {
	for _, pool := range f.pools {
		f.proxies = slices.DeleteFunc(f.proxies, func(p v1.Proxy) bool {
			misplaced := !slices.Contains(providersOf(pool), p.Spec.Provider) && !p.Status.Held && !f.stalled
			return isMember(p, pool) && (misplaced || pool.Status.Phase == v1.PoolDeleting)
		})
	}
	f.pools = slices.DeleteFunc(f.pools, func(p v1.Pool) bool { return p.Status.Phase == v1.PoolDeleting })
	return f.drainFleet.List(ctx, namespace)
}

// newPoolDrainFleet has Pools on gcp and rack, only on gcp, and only on rack, and a missing one.
func newPoolDrainFleet() poolDrainFleet {
	f := fleetWithPool()
	f.Sweeps = nothingListed()
	f.pools = append(f.pools, readyPool("cloud", "gcp"), readyPool("home", "rack"))
	held := runningProxy("shop-held", "shop", "gcp")
	held.Status.Held = true
	f.proxies = append(f.proxies, held, runningProxy("cloud-1", "cloud", "gcp"), runningProxy("lost-1", "lost", "gcp"))
	return poolDrainFleet{drainFleet: &drainFleet{fakeFleet: f}}
}

func TestDrain_ListsPoolsBeforeYes(t *testing.T) {
	t.Parallel()
	f := newPoolDrainFleet()
	out, errOut, code := runLine(t, f, "drain --provider gcp")
	require.Contains(t, out, `NAMESPACE  NAME        PHASE  REASON  ACTION  DETAIL
default    pool/cloud  Ready  -       delete  it lies wholly on gcp
default    pool/shop   Ready  -       move    remove gcp from spec.spread; members move to rack

`)
	require.Contains(t, errOut, "pass --yes to change these pools as listed and delete these 4 proxies")
	require.Equal(t, exitFailure, code)
	require.Empty(t, f.calls)
	out, _, _ = runLine(t, f, "drain --provider gcp -o json")
	require.Contains(t, out, `"action": "move"`)
	require.NotContains(t, out, "hunter2")
}

func TestDrain_ChangesPoolsInsteadOfTheirMembers(t *testing.T) {
	t.Parallel()
	for _, unlisted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolDrainFleet()
			f.unlisted = unlisted
			out, errOut, code := runLine(t, f, "drain --provider gcp --yes --reason x")
			require.Zero(t, code, errOut)
			require.Equal(t, "nothing is left\n", out)
			require.Equal(t, []string{
				"pool default/cloud: delete because x", "apply pool default/shop if 1", "delete default/lost-1 because x",
				"delete default/shop-held because x",
			}, f.calls)
			require.Equal(t, []v1.SpreadEntry{{Provider: "rack"}}, f.pools[0].Spec.Spread)
			require.Contains(t, errOut, "changed pool default/shop; do the same in its file")
		})
	}
}

func TestDrain_AllDeletesEveryPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newPoolDrainFleet()
		_, errOut, code := runLine(t, f, "drain --all --yes")
		require.Zero(t, code, errOut)
		require.Empty(t, f.pools, "including the one without members")
		require.Empty(t, f.proxies)
	})
}

func TestDrain_RefusesPoolThatDoesNotFitElsewhere(t *testing.T) {
	t.Parallel()
	f := newPoolDrainFleet()
	f.pools[0].Spec.Spread[1].Max = 1
	_, errOut, code := runLine(t, f, "drain --provider gcp --yes")
	require.Contains(t, errOut, "pool default/shop: without gcp, spec.spread holds only 1 of its 2 replicas")
	require.Equal(t, exitConflict, code)
	require.Empty(t, f.calls)
}

func TestDrain_PromotesStandbyEntriesIfNoOtherRemains(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spread, want []v1.SpreadEntry
		detail       string
	}{
		"only standby remains": {
			[]v1.SpreadEntry{{Provider: "gcp"}, {Provider: "rack", Standby: true}},
			[]v1.SpreadEntry{{Provider: "rack"}},
			"remove gcp from spec.spread, and standby from the other entries; members move to rack",
		},
		"another entry remains": {
			[]v1.SpreadEntry{{Provider: "gcp"}, {Provider: "rack", Standby: true}, {Provider: "aws"}},
			[]v1.SpreadEntry{{Provider: "rack", Standby: true}, {Provider: "aws"}},
			"remove gcp from spec.spread; members move to rack, aws",
		},
	} {
		p := readyPool("shop", "gcp")
		p.Spec.Spread = c.spread
		plan, _ := planPool(p, func(provider string) bool { return provider == "gcp" }, true)
		require.NoError(t, plan.moved.Spec.ValidateIn("default"), name)
		require.Equal(t, c.want, plan.moved.Spec.Spread, name)
		require.Equal(t, c.detail, plan.Detail, name)
		require.True(t, p.Spec.Spread[1].Standby, "the listed Pool is unchanged")
	}
}

func TestDrain_KeepsMembersThatCannotMove(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newPoolDrainFleet()
		f.stalled = true
		out, _, code := runLine(t, f, "drain --provider gcp --yes")
		require.Equal(t, exitTimeout, code)
		require.Regexp(t, `(?s)pool/shop .* wait .*shop-1`, out)
		require.NotContains(t, f.calls, "delete default/shop-1 because egressfleet drain")
	})
}

func TestDrain_EndsTheWaitForResponses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newPoolDrainFleet()
		f.stalled = true
		waiting := runningProxy("shop-waiting", "shop", "gcp")
		waiting.Spec.DrainTimeout = "60s"
		waiting.Status.Phase = v1.PhaseDeleting
		waiting.Status.Since = time.Now().Add(-10 * time.Minute)
		waiting.Status.DrainUntil = time.Now().Add(time.Minute)
		f.proxies = append(f.proxies, waiting)
		runLine(t, f, "drain --provider gcp --yes")
		require.Contains(t, f.calls, "delete default/shop-waiting because egressfleet drain")
	})
}
