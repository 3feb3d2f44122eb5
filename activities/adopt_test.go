package activities_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

type fakeAdopter struct {
	*owners
	mu       sync.Mutex
	started  []string
	adoptErr error
	marksErr error
}

func (a *fakeAdopter) FromMarks(activities.Marked) (v1.Proxy, error) { return v1.Proxy{}, a.marksErr }

func (a *fakeAdopter) Adopt(_ context.Context, m activities.Marked) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.adoptErr == nil {
		a.started = append(a.started, m.Owner)
	}
	return a.adoptErr
}

func runAdopt(
	t *testing.T, p providers.Provider, a *fakeAdopter, in activities.AdoptInput,
) (report activities.AdoptReport, err error) {
	t.Helper()
	var s sdktest.WorkflowTestSuite
	env := s.NewTestActivityEnvironment()
	acts := &activities.Adoption{Instances: knowing(p, func() {}), Fleet: a}
	env.RegisterActivity(acts)
	in.Provider = "lab"
	v, err := env.ExecuteActivity(acts.AdoptInstances, in)
	if err == nil {
		require.NoError(t, v.Get(&report))
	}
	return report, err
}

func TestAdopt_DryRunStartsNothing(t *testing.T) {
	t.Parallel()
	a := &fakeAdopter{owners: &owners{}}
	r, err := runAdopt(t, planted(3), a, activities.AdoptInput{Plan: true})
	require.NoError(t, err)
	require.Equal(t, []int{3, 0}, []int{r.Adoptable, r.Adopted})
	require.Empty(t, a.started)
	r, err = runAdopt(t, planted(3), a, activities.AdoptInput{})
	require.NoError(t, err)
	require.Equal(t, []int{3, 3}, []int{r.Adoptable, r.Adopted})
	require.ElementsMatch(t, []string{"default/p0", "default/p1", "default/p2"}, a.started)
}

func TestAdopt_LostRaceIsNotAnError(t *testing.T) {
	t.Parallel()
	state := activities.OwnerState{Found: true, Running: true, UID: "uid-0"}
	for name, tc := range map[string]struct {
		winner activities.OwnerState
		want   []int // living, left, orphans
	}{
		"already adopted":      {state, []int{1, 0, 0}},
		"workflow is starting": {activities.OwnerState{Found: true, Running: true}, []int{0, 1, 0}},
		"name reused":          {activities.OwnerState{Found: true, Running: true, UID: "v"}, []int{0, 0, 1}},
		"other UID closed":     {activities.OwnerState{Found: true, UID: "v"}, []int{0, 0, 1}},
		"same UID closed":      {activities.OwnerState{Found: true, UID: "uid-0", Ended: true}, []int{0, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := &fakeAdopter{owners: &owners{States: map[string]activities.OwnerState{}}, adoptErr: activities.ErrOwned}
			first := true
			a.OnLookup = func(owner string) {
				if !first {
					a.States[owner] = tc.winner
				}
				first = false
			}
			r, err := runAdopt(t, planted(1), a, activities.AdoptInput{})
			require.NoError(t, err)
			require.Zero(t, r.Adopted)
			require.Equal(t, tc.want, []int{r.Living, r.Left, r.Orphans})
			for _, c := range r.Claims {
				require.Empty(t, c.Error)
			}
		})
	}
}

func TestAdopt_ReportsFailureAndCanBeRetried(t *testing.T) {
	t.Parallel()
	a := &fakeAdopter{owners: &owners{}, adoptErr: errors.New("connection refused")}
	r, err := runAdopt(t, planted(2), a, activities.AdoptInput{})
	require.NoError(t, err)
	require.Equal(t, []int{2, 0}, []int{r.Adoptable, r.Adopted})
	require.Contains(t, r.Claims[0].Error, "connection refused")
	a.adoptErr = nil
	r, err = runAdopt(t, planted(2), a, activities.AdoptInput{})
	require.NoError(t, err)
	require.Equal(t, 2, r.Adopted)
}

func TestAdopt_StartsNothingWhenListFails(t *testing.T) {
	t.Parallel()
	backend := planted(2)
	listErr := providers.Wrap(providers.ErrPermanent, providers.OpList, "lab", "", errors.New("no"))
	backend.NextErr(providers.OpList, listErr)
	a := &fakeAdopter{owners: &owners{}}
	_, err := runAdopt(t, backend, a, activities.AdoptInput{})
	require.Error(t, err)
	require.Empty(t, a.started)
}

func TestAdopt_TruncatesReportWithFailuresFirst(t *testing.T) {
	t.Parallel()
	backend := planted(3_000)
	backend.Plant(providers.Instance{ID: fake.ID("z"), UID: "z", Installation: fake.DefaultInstallation})
	r, err := runAdopt(t, backend, &fakeAdopter{owners: &owners{}}, activities.AdoptInput{})
	require.NoError(t, err)
	require.Equal(t, []int{3_000, 1}, []int{r.Adopted, r.Left})
	require.Equal(t, activities.WhyNoOwner, r.Claims[0].Why)
	require.Equal(t, 3_001, len(r.Claims)+r.Unlisted)
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
}

func TestRollCall_PaginatesOwnInstances(t *testing.T) {
	t.Parallel()
	const count = 20_000
	backend := planted(count)
	backend.Plant(providers.Instance{ID: fake.ID("z"), UID: "z", Owner: "a/b", Installation: "another"})
	backend.Plant(providers.Instance{
		ID: fake.ID("y"), UID: "y", Owner: "a/c", Deleting: true, Installation: fake.DefaultInstallation,
	})
	var s sdktest.WorkflowTestSuite
	env := s.NewTestActivityEnvironment()
	acts := &activities.Adoption{Instances: knowing(backend, func() {}), Fleet: &fakeAdopter{owners: &owners{}}}
	env.RegisterActivity(acts)
	var all, page []string
	for after := ""; len(all) == 0 || len(page) == activities.RollPage; after = page[len(page)-1] {
		v, err := env.ExecuteActivity(acts.RollCall, "lab", after)
		require.NoError(t, err)
		page = nil
		require.NoError(t, v.Get(&page))
		raw, err := json.Marshal(page)
		require.NoError(t, err)
		require.Less(t, len(raw), 256<<10)
		if all = append(all, page...); len(page) == 0 {
			break
		}
	}
	require.Len(t, all, 2*count, "one owner key and one UID key per instance")
	require.True(t, slices.IsSorted(all))
	require.Len(t, slices.Compact(all), 2*count, "keys are unique")
}
