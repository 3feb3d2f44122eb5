package gc_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

func TestCensus_CountsOnlyInstancesThatAreSureToHaveNoProxy(t *testing.T) {
	t.Parallel()
	terminated := ownership.State{Found: true, Ended: true}
	none := map[string]int{}
	for name, tc := range map[string]struct {
		owner     ownership.State
		lookupErr error
		stillHas  int
		want      map[string]int
	}{
		"terminated":             {terminated, nil, 2, map[string]int{"": 1}},
		"deleted":                {ownership.State{}, nil, 2, map[string]int{"": 1}},
		"not listed yet":         {ownership.State{Found: true, Running: true, UID: "uid-1"}, nil, 2, none},
		"gone since the listing": {terminated, nil, 1, none},
		"lookup fails":           {terminated, errors.New("down"), 2, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var listed []providers.Instance
			for _, i := range activitytest.Backend(2).Instances() {
				i.CreatedAt = time.Now().Add(-time.Second)
				listed = append(listed, i)
			}
			census := gc.Census{
				Owners:       &activitytest.Owners{States: map[string]ownership.State{"default/p1": tc.owner}, Err: tc.lookupErr},
				Installation: fake.DefaultInstallation, Provider: "lab", OpenUIDs: map[string]bool{"uid-0": true},
			}
			got, err := activitytest.Run[map[string]int](t, func(ctx context.Context) (map[string]int, error) {
				_, unowned := census.Take(ctx, activitytest.Backend(tc.stillHas), listed)
				return unowned, nil
			})
			require.NoError(t, err)
			require.Equal(t, tc.want, got)
		})
	}
}

func TestCensus_DeletesOnlyWhatHasDrainedSinceItsJobEnded(t *testing.T) {
	t.Parallel()
	closed := ownership.State{Found: true, Ended: true}
	replaced := ownership.State{Found: true, Running: true, UID: "next", Ended: true}
	adopted := ownership.State{Found: true, Running: true, UID: "uid-0"}
	past := time.Now().Add(-time.Second)
	for name, tc := range map[string]struct {
		owner                ownership.State
		drained              time.Time
		plan                 bool
		ended, left, unowned int
	}{
		"it has drained":            {owner: closed, drained: past, ended: 1},
		"the next job has its name": {owner: replaced, drained: past, ended: 1},
		"it is draining":            {owner: closed, drained: time.Now().Add(time.Hour), left: 1},
		"a person has ended it":     {owner: closed, left: 1, unowned: 1},
		"a person has adopted it":   {owner: adopted, drained: past, left: 1},
		"a dry run":                 {owner: closed, drained: past, plan: true, ended: 1, left: 1, unowned: 1},
	} {
		backend := activitytest.Backend(1)
		census := gc.Census{
			Owners: &activitytest.Owners{
				States:  map[string]ownership.State{"default/p0": tc.owner},
				Drained: map[string]time.Time{"default/p0": tc.drained},
			},
			Installation: fake.DefaultInstallation, Provider: "lab", Plan: tc.plan,
		}
		unowned, err := activitytest.Run[map[string]int](t, func(ctx context.Context) (map[string]int, error) {
			ended, unowned := census.Take(ctx, backend, backend.Instances())
			assert.Equal(t, tc.ended, ended, name)
			return unowned, nil
		})
		require.NoError(t, err, name)
		require.Len(t, backend.Instances(), tc.left, name)
		require.Equal(t, tc.unowned, unowned[""], name)
	}
}
