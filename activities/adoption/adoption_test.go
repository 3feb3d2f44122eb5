package adoption_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

type fakeAdopter struct {
	*activitytest.Owners
	mu       sync.Mutex
	started  []string
	adoptErr error
	marksErr error
}

func (a *fakeAdopter) FromMarks(adoption.Marks) (v1.Proxy, error) {
	return v1.Proxy{}, a.marksErr
}

func (a *fakeAdopter) Adopt(_ context.Context, m adoption.Marks) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.adoptErr == nil {
		a.started = append(a.started, m.Owner)
	}
	return a.adoptErr
}

func runAdopt(t *testing.T, p providers.Provider, a *fakeAdopter, in adoption.Input) (adoption.AdoptReport, error) {
	t.Helper()
	acts := &adoption.Activities{Instances: activitytest.Instances(p, func() {}), Fleet: a}
	in.Provider = "lab"
	return activitytest.Run[adoption.AdoptReport](t, acts.AdoptInstances, in)
}

func TestAdopt_DryRunStartsNothing(t *testing.T) {
	t.Parallel()
	a := &fakeAdopter{Owners: &activitytest.Owners{}}
	r, err := runAdopt(t, activitytest.Backend(3), a, adoption.Input{Plan: true})
	require.NoError(t, err)
	require.Equal(t, []int{3, 0}, []int{r.Adoptable, r.Adopted})
	require.Empty(t, a.started)
	r, err = runAdopt(t, activitytest.Backend(3), a, adoption.Input{})
	require.NoError(t, err)
	require.Equal(t, []int{3, 3}, []int{r.Adoptable, r.Adopted})
	require.ElementsMatch(t, []string{"default/p0", "default/p1", "default/p2"}, a.started)
}

func TestAdopt_LostRaceIsNotAnError(t *testing.T) {
	t.Parallel()
	state := ownership.State{Found: true, Running: true, UID: "uid-0"}
	for name, tc := range map[string]struct {
		winner ownership.State
		want   []int // living, left, orphans
	}{
		"already adopted":      {state, []int{1, 0, 0}},
		"workflow is starting": {ownership.State{Found: true, Running: true}, []int{0, 1, 0}},
		"name reused":          {ownership.State{Found: true, Running: true, UID: "v"}, []int{0, 0, 1}},
		"other UID closed":     {ownership.State{Found: true, UID: "v"}, []int{0, 0, 1}},
		"same UID closed":      {ownership.State{Found: true, UID: "uid-0", Ended: true}, []int{0, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := &fakeAdopter{Owners: &activitytest.Owners{States: map[string]ownership.State{}}, adoptErr: adoption.ErrOwned}
			first := true
			a.OnLookup = func(owner string) {
				if !first {
					a.States[owner] = tc.winner
				}
				first = false
			}
			r, err := runAdopt(t, activitytest.Backend(1), a, adoption.Input{})
			require.NoError(t, err)
			require.Zero(t, r.Adopted)
			require.Equal(t, tc.want, []int{r.Owned, r.NotAdoptable, r.Orphans})
			for _, c := range r.Findings {
				require.Empty(t, c.Error)
			}
		})
	}
}

func TestAdopt_ReportsFailureAndCanBeRetried(t *testing.T) {
	t.Parallel()
	a := &fakeAdopter{Owners: &activitytest.Owners{}, adoptErr: errors.New("connection refused")}
	r, err := runAdopt(t, activitytest.Backend(2), a, adoption.Input{})
	require.NoError(t, err)
	require.Equal(t, []int{2, 0}, []int{r.Adoptable, r.Adopted})
	require.Contains(t, r.Findings[0].Error, "connection refused")
	a.adoptErr = nil
	r, err = runAdopt(t, activitytest.Backend(2), a, adoption.Input{})
	require.NoError(t, err)
	require.Equal(t, 2, r.Adopted)
}

func TestAdopt_StartsNothingWhenListFails(t *testing.T) {
	t.Parallel()
	backend := activitytest.Backend(2)
	listErr := providers.Wrap(providers.ErrPermanent, providers.OpList, "lab", "", errors.New("no"))
	backend.NextErr(providers.OpList, listErr)
	a := &fakeAdopter{Owners: &activitytest.Owners{}}
	_, err := runAdopt(t, backend, a, adoption.Input{})
	require.Error(t, err)
	require.Empty(t, a.started)
}

func TestAdopt_TruncatesReportWithFailuresFirst(t *testing.T) {
	t.Parallel()
	backend := activitytest.Backend(3_000)
	backend.Plant(providers.Instance{ID: fake.ID("z"), UID: "z", Installation: fake.DefaultInstallation})
	r, err := runAdopt(t, backend, &fakeAdopter{Owners: &activitytest.Owners{}}, adoption.Input{})
	require.NoError(t, err)
	require.Equal(t, []int{3_000, 1}, []int{r.Adopted, r.NotAdoptable})
	require.Equal(t, ownership.ReasonNoOwner, r.Findings[0].Reason)
	require.Equal(t, 3_001, len(r.Findings)+r.Unlisted)
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
}

func TestRollCall_PaginatesOwnInstances(t *testing.T) {
	t.Parallel()
	const count = 20_000
	backend := activitytest.Backend(count)
	backend.Plant(providers.Instance{ID: fake.ID("z"), UID: "z", Owner: "a/b", Installation: "another"})
	backend.Plant(providers.Instance{
		ID: fake.ID("y"), UID: "y", Owner: "a/c", Deleting: true, Installation: fake.DefaultInstallation,
	})
	acts := &adoption.Activities{
		Instances: activitytest.Instances(backend, func() {}), Fleet: &fakeAdopter{Owners: &activitytest.Owners{}},
	}
	var all, page []string
	for after := ""; len(all) == 0 || len(page) == adoption.PageSize; after = page[len(page)-1] {
		var err error
		page, err = activitytest.Run[[]string](t, acts.RollCall, "lab", after)
		require.NoError(t, err)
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
