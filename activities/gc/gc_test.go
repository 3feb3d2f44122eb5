package gc_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// sweep runs a sweep over a new backend with n instances.
func sweep(t *testing.T, n int, o *activitytest.Owners, in gc.Input) (gc.SweepReport, *fake.Faults, error) {
	t.Helper()
	backend := activitytest.Backend(n)
	report, err := sweepProvider(t, backend, o, in)
	return report, backend, err
}

func sweepProvider(t *testing.T, p providers.Provider, o *activitytest.Owners, in gc.Input) (gc.SweepReport, error) {
	t.Helper()
	return runSweep(t, &gc.Activities{Instances: activitytest.Instances(p, func() {}), Owners: o}, in)
}

func runSweep(t *testing.T, acts *gc.Activities, in gc.Input) (gc.SweepReport, error) {
	t.Helper()
	in.Provider = cmp.Or(in.Provider, "lab")
	return activitytest.Run[gc.SweepReport](t, acts.SweepOrphans, in)
}

func TestGC_HandlesLargeFleet(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{Open: map[string]bool{}, InstalledAt: yesterday()}
	for i := range 10_000 {
		if i%100 != 0 {
			o.Open[fmt.Sprintf("uid-%d", i)] = true
		}
	}
	report, backend, err := sweep(t, 10_000, o, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 100, report.Deleted)
	require.Equal(t, 9_900, report.Owned)
	require.Len(t, backend.Instances(), 9_900)
	raw, err := json.Marshal(report)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
}

func TestGC_TruncatesFindings(t *testing.T) {
	t.Parallel()
	report, _, err := sweep(t, 3_000, &activitytest.Owners{}, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 3_000, report.Uncertain)
	require.LessOrEqual(t, len(report.Findings), 500)
	require.Equal(t, 3_000, len(report.Findings)+report.Unlisted)
	raw, err := json.Marshal(report)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
}

func TestGC_RefusesMassDeletionUnlessForced(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		listed         int
		in             gc.Input
		deleted        int
		refused, spare bool
	}{
		{5, gc.Input{}, 5, false, false},
		{6, gc.Input{}, 0, true, true},
		{6, gc.Input{Force: true}, 6, false, false},
		{6, gc.Input{Plan: true}, 0, true, true},
		{6, gc.Input{Plan: true, Force: true, Unproven: true}, 0, false, true},
		{5, gc.Input{Plan: true}, 0, false, true},
	} {
		t.Run(fmt.Sprintf("%d %+v", tc.listed, tc.in), func(t *testing.T) {
			t.Parallel()
			report, backend, err := sweep(t, tc.listed, &activitytest.Owners{InstalledAt: yesterday()}, tc.in)
			require.NoError(t, err)
			require.Equal(t, tc.listed, report.Orphans)
			require.Equal(t, tc.deleted, report.Deleted)
			require.Equal(t, tc.refused, report.Refused != "")
			require.Len(t, backend.Instances(), tc.listed-tc.deleted)
			require.Len(t, report.Findings, tc.listed, "orphans are listed even if not deleted")
		})
	}
}

func TestGC_KeepsInstancesAfterDatabaseLoss(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 300} {
		o := &activitytest.Owners{InstalledAt: time.Now()} // newer than the instances
		report, backend, err := sweep(t, n, o, gc.Input{Force: true})
		require.NoError(t, err)
		require.Zero(t, report.Deleted)
		require.Equal(t, n, report.Uncertain)
		require.Equal(t, ownership.ReasonAdoptable, report.Findings[0].Reason)
		require.Len(t, backend.Instances(), n)

		report, backend, err = sweep(t, n, o, gc.Input{Force: true, Unproven: true})
		require.NoError(t, err)
		require.Equal(t, n, report.Deleted, "Unproven overrides the protection")
		require.Empty(t, backend.Instances())
	}
}

func TestGC_KeepsInstanceWhenOwnerLookupFails(t *testing.T) {
	t.Parallel()
	o := &activitytest.Owners{InstalledAt: yesterday(), Err: errors.New("connection refused")}
	report, backend, err := sweep(t, 3, o, gc.Input{Unproven: true})
	require.NoError(t, err)
	require.Equal(t, ownership.ReasonLookupFailed, report.Findings[0].Reason)
	require.Contains(t, report.Findings[0].Detail, "connection refused")
	require.Len(t, backend.Instances(), 3)
}

func TestGC_ContinuesAfterFailedDelete(t *testing.T) {
	t.Parallel()
	backend := fake.WithFaults(fake.New("lab"))
	for _, name := range []string{"a", "b", "c"} {
		backend.Plant(providers.Instance{
			ID: fake.ID(name), UID: name, Installation: fake.DefaultInstallation, Owner: "default/" + name,
			State: providers.StateRunning, CreatedAt: time.Now().Add(-time.Hour),
		})
	}
	backend.Before(providers.OpDelete, fake.Once(providers.ErrTransient))
	report, err := sweepProvider(t, backend, &activitytest.Owners{InstalledAt: yesterday()}, gc.Input{})
	require.NoError(t, err)
	require.Equal(t, 2, report.Deleted)
	var errs []string
	for _, f := range report.Findings {
		if require.NotEqual(t, f.Deleted, f.Error != ""); f.Error != "" {
			errs = append(errs, f.Error)
		}
	}
	require.Len(t, errs, 1)
	require.Contains(t, errs[0], "injected")
	require.Len(t, backend.Instances(), 1)
}

func TestGC_DeletesNothingWhenListFails(t *testing.T) {
	t.Parallel()
	backend := fake.WithFaults(fake.New("lab"))
	backend.Before(providers.OpList, fake.Failing(providers.ErrPermanent))
	_, err := sweepProvider(t, backend, &activitytest.Owners{}, gc.Input{})
	require.ErrorContains(t, err, "injected")
	require.Zero(t, backend.Calls(providers.OpDelete))
}

func TestGC_CountsInstancesThatItLeavesWithoutProxy(t *testing.T) {
	t.Parallel()
	old := func() *activitytest.Owners { return &activitytest.Owners{InstalledAt: yesterday()} }
	for name, tc := range map[string]struct {
		owners *activitytest.Owners
		in     gc.Input
		want   map[string]int
	}{
		"refused":       {old(), gc.Input{}, map[string]int{"": 5, "large": 1}},
		"database lost": {&activitytest.Owners{InstalledAt: time.Now()}, gc.Input{}, map[string]int{"": 5, "large": 1}},
		"deleted":       {old(), gc.Input{Force: true}, nil},
		"too new":       {old(), gc.Input{MinAge: 1000 * time.Hour, Everything: true}, nil},
		"lookup failed": {&activitytest.Owners{Err: errors.New("connection refused")}, gc.Input{}, nil},
	} {
		backend := fake.WithFaults(fake.New("lab"))
		for i, mark := range []string{`{"placement": {"machineType": "large"}}`, "{}", "{}", "", "", "damaged"} {
			uid := fmt.Sprint("uid", i)
			backend.Plant(providers.Instance{
				ID: fake.ID(uid), UID: uid, Installation: fake.DefaultInstallation, Owner: "default/" + uid,
				State: providers.StateRunning, CreatedAt: time.Now().Add(-time.Hour), SpecMark: mark,
			})
		}
		report, err := sweepProvider(t, backend, tc.owners, tc.in)
		require.NoError(t, err, name)
		require.Equal(t, tc.want, report.Unowned, name)
	}
}

func TestGC_OverTheLimitDeletesOnlyThoseWhoseOwnRunHasClosed(t *testing.T) {
	t.Parallel()
	closed := ownership.State{Found: true, Ended: true}
	for name, tc := range map[string]struct {
		owner ownership.State
		n     int // of the 13 instances; the owners of the others are missing
		in    gc.Input
		left  []int // after each sweep
	}{
		"terminated":          {closed, 13, gc.Input{}, []int{8, 3, 0}},
		"applied again":       {ownership.State{Found: true, Running: true, UID: "b", Ended: true}, 13, gc.Input{}, []int{8}},
		"in another database": {ownership.State{Found: true, Running: true, UID: "b"}, 13, gc.Input{}, []int{13}},
		"unproven":            {ownership.State{Found: true, UID: "b"}, 13, gc.Input{Unproven: true}, []int{13}},
		"mostly missing":      {closed, 2, gc.Input{}, []int{11, 11}},
		"a dry run":           {closed, 13, gc.Input{Plan: true}, []int{13}},
	} {
		backend := activitytest.Backend(13)
		owners := &activitytest.Owners{InstalledAt: yesterday(), States: map[string]ownership.State{}}
		for i := range tc.n {
			owners.States[fmt.Sprint("default/p", i)] = tc.owner
		}
		for _, left := range tc.left {
			report, err := sweepProvider(t, backend, owners, tc.in)
			require.NoError(t, err)
			require.Len(t, backend.Instances(), left, name)
			require.Equal(t, left > 0, report.Refused != "", name)
		}
	}
}
