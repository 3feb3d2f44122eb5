package gc_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// yesterday is an installation time that precedes all test instances.
func yesterday() time.Time { return time.Now().Add(-24 * time.Hour) }

// hangingBackend blocks one call and ignores its context.
type hangingBackend struct {
	*fake.Faults
	hangOn  string // "list", or the ID whose delete hangs
	unblock chan struct{}
}

func (d hangingBackend) Inventory(ctx context.Context) (providers.Inventory, error) {
	if d.hangOn == "list" {
		<-d.unblock
	}
	return d.Faults.Inventory(ctx)
}

func (d hangingBackend) Delete(ctx context.Context, id string) error {
	if d.hangOn == id {
		<-d.unblock
	}
	return d.Faults.Delete(ctx, id)
}

func TestGC_HungDeleteHoldsProviderButNotSweep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backend := hangingBackend{activitytest.Backend(3), fake.ID("p1"), make(chan struct{})}
		var released atomic.Bool
		report, err := runSweep(t, &gc.Activities{
			Instances: activitytest.Instances(backend, func() { released.Store(true) }),
			Owners:    &activitytest.Owners{InstalledAt: yesterday()},
		}, gc.Input{})
		require.NoError(t, err)
		require.Equal(t, 2, report.Deleted)
		require.Len(t, backend.Instances(), 1)
		for _, f := range report.Findings {
			require.Equal(t, f.ID == backend.hangOn, strings.Contains(f.Error, "did not return"), f.ID)
		}
		require.False(t, released.Load(), "released during a call")
		close(backend.unblock)
		synctest.Wait()
		require.True(t, released.Load())
	})
}

func TestGC_FailsWhenListHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backend := hangingBackend{activitytest.Backend(1), "list", make(chan struct{})}
		defer close(backend.unblock)
		_, err := runSweep(t, &gc.Activities{
			Instances: activitytest.Instances(backend, func() {}), Owners: &activitytest.Owners{},
		}, gc.Input{})
		require.ErrorContains(t, err, "did not return")
	})
}

// withLeftovers adds leftovers to a backend's inventory.
type withLeftovers struct {
	*fake.Faults
	left []providers.Leftover
}

func (w withLeftovers) Inventory(ctx context.Context) (providers.Inventory, error) {
	all, err := w.Faults.Inventory(ctx)
	all.Leftovers = w.left
	return all, err
}

func TestGC_CollectsLeftovers(t *testing.T) {
	t.Parallel()
	hour := time.Now().Add(-time.Hour)
	left := func(name, uid string, at time.Time) providers.Leftover {
		return providers.Leftover{
			ID: fake.ID(name), Kind: "volume", UID: uid, Installation: fake.DefaultInstallation,
			Owner: "default/" + name, CreatedAt: at,
		}
	}
	backend := withLeftovers{activitytest.Backend(0), []providers.Leftover{
		left("gone", "u1", hour), left("young", "u2", time.Now()), left("alive", "u3", hour),
		left("ageless", "u4", time.Time{}), left("no-uid", "", hour),
	}}
	o := &activitytest.Owners{InstalledAt: yesterday(), Open: map[string]bool{"u3": true}}
	report, err := sweepProvider(t, backend, o, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 1, backend.Calls(providers.OpDelete))
	require.Equal(t, fake.ID("gone"), report.Findings[0].ID)
	require.True(t, report.Findings[0].Deleted)
	require.Equal(t, "volume", report.Findings[0].Kind)
	require.Equal(t, []int{5, 1, 1, 1, 2},
		[]int{report.Listed, report.Deleted, report.TooNew, report.Owned, report.Uncertain})
}

func TestGC_KeepsInstanceAdoptedBeforeDelete(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{States: map[string]ownership.State{}, InstalledAt: yesterday()}
	calls := 0
	o.OnLookup = func(owner string) {
		if calls++; calls == 2 {
			o.States[owner] = ownership.State{Found: true, Running: true, UID: "uid-0"}
		}
	}
	report, backend, err := sweep(t, 1, o, gc.Input{})
	require.NoError(t, err)
	require.Zero(t, report.Deleted)
	require.Len(t, backend.Instances(), 1)
	require.Contains(t, report.Findings[0].Error, "rechecking the owner")
}

func TestGC_LimitsReportByEncodedSize(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{Err: errors.New(strings.Repeat("<\x01", 500))}
	report, _, err := sweep(t, 3_000, o, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 3_000, len(report.Findings)+report.Unlisted)
	raw, err := json.Marshal(report)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
}

func TestGC_ListsOrphansFirst(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{States: map[string]ownership.State{"default/p999": {Found: true, Ended: true}}}
	report, _, err := sweep(t, 1_000, o, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 1, report.Deleted)
	require.Equal(t, fake.ID("p999"), report.Findings[0].ID)
	require.Positive(t, report.Unlisted)
}

func TestGC_EverythingListsKeptInstances(t *testing.T) {
	t.Parallel()
	backend := activitytest.Backend(2)
	backend.SetCreatedAt(fake.ID("p1"), time.Now())
	o := &activitytest.Owners{Open: map[string]bool{"uid-0": true}}
	for everything, want := range map[bool]int{false: 0, true: 2} {
		report, err := sweepProvider(t, backend, o, gc.Input{Plan: true, Everything: everything})
		require.NoError(t, err)
		require.Len(t, report.Findings, want)
	}
}

func TestGC_RefusedSweepIsNotASuccess(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]int{5: 1, 6: 0} {
		registry := prometheus.NewRegistry()
		acts := &gc.Activities{
			Instances: activitytest.Instances(activitytest.Backend(n), func() {}),
			Owners:    &activitytest.Owners{InstalledAt: yesterday()},
			Metrics:   gc.NewSweepMetrics(registry),
		}
		_, err := runSweep(t, acts, gc.Input{})
		require.NoError(t, err)
		got, err := testutil.GatherAndCount(registry, "egressfleet_sweep_last_success_timestamp_seconds")
		require.NoError(t, err)
		require.Equal(t, want, got, "%d orphans", n)
		refused := fmt.Sprintf(`
# HELP egressfleet_gc_refused 1 if the last sweep exceeded the delete limit and was refused.
# TYPE egressfleet_gc_refused gauge
egressfleet_gc_refused{provider="lab"} %d
`, 1-want)
		require.NoError(t, testutil.GatherAndCompare(registry, strings.NewReader(refused), "egressfleet_gc_refused"))
	}
}

// One backend may be configured under two provider names.
func TestGC_KeepsOwnedInstancesUnderProviderAlias(t *testing.T) {
	t.Parallel()
	backend := activitytest.Backend(3)
	openUIDs := map[string]bool{"uid-0": true}
	o := &activitytest.Owners{InstalledAt: yesterday(), Open: openUIDs, States: map[string]ownership.State{
		"default/p1": {Found: true, Running: true, UID: "uid-1"},
		"default/p2": {Found: true, Ended: true},
	}}
	for i, name := range []string{"lab", "lab-again"} {
		report, err := sweepProvider(t, backend, o, gc.Input{Provider: name})
		require.NoError(t, err)
		require.Equal(t, 1-i, report.Deleted, "only the first sweep finds the orphan")
		require.Equal(t, 2, report.Owned, name)
	}
	require.Len(t, backend.Instances(), 2)
}

func TestGC_KeepsInstanceWhenRecheckIsUncertain(t *testing.T) {
	t.Parallel()
	for why, fail := range map[string]error{
		ownership.ReasonNotPublished: nil, ownership.ReasonLookupFailed: errors.New("unavailable"),
	} {
		o := &activitytest.Owners{States: map[string]ownership.State{}, InstalledAt: yesterday()}
		calls := 0
		o.OnLookup = func(owner string) {
			if calls++; calls == 2 {
				o.States[owner], o.Err = ownership.State{Found: true, Running: true}, fail
			}
		}
		report, backend, err := sweep(t, 1, o, gc.Input{})
		require.NoError(t, err)
		require.Zero(t, backend.Calls(providers.OpDelete), why)
		require.Contains(t, report.Findings[0].Error, why)
	}
}

func TestGC_KeepsOrphansWhileASecondCopyRunsUnlessForced(t *testing.T) {
	t.Parallel()
	backend := activitytest.Backend(3)
	acts := &gc.Activities{
		Instances:     activitytest.Instances(backend, func() {}),
		Owners:        &activitytest.Owners{InstalledAt: yesterday(), Open: map[string]bool{"uid-0": true}},
		HasSecondCopy: func(context.Context) bool { return true },
	}
	report, err := runSweep(t, acts, gc.Input{})
	require.NoError(t, err)
	require.Len(t, backend.Instances(), 3)
	require.Equal(t, 2, report.Uncertain)
	require.Contains(t, report.Findings[0].Detail, "another copy of the fleet may be using it")

	acts.HasSecondCopy = nil
	acts.MayHaveSecondCopy = func(_ context.Context, provider string) bool { return provider == report.Provider }
	_, err = runSweep(t, acts, gc.Input{})
	require.NoError(t, err)
	require.Len(t, backend.Instances(), 3)

	_, err = runSweep(t, acts, gc.Input{Force: true})
	require.NoError(t, err)
	require.Len(t, backend.Instances(), 1)
}

// withForeignTwin also lists an instance of another installation, with the UID of its first own one.
type withForeignTwin struct{ *fake.Faults }

func (w withForeignTwin) Inventory(ctx context.Context) (providers.Inventory, error) {
	all, err := w.Faults.Inventory(ctx)
	twin := providers.Instance{ID: "twin", UID: all.Instances[0].UID, Installation: "other"}
	all.Instances = append(all.Instances, twin)
	return all, err
}

func TestGC_NeitherCountsNorComparesInstancesOfAnotherInstallation(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{InstalledAt: yesterday(), States: map[string]ownership.State{
		"default/p0": {Found: true, Running: true, UID: "uid-0", Provider: "lab", InstanceID: "twin"},
	}}
	report, err := sweepProvider(t, withForeignTwin{activitytest.Backend(1)}, o, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, gc.SweepReport{Provider: "lab", Listed: 1, Owned: 1}, report)
}
