package gc_test

import (
	"context"
	"errors"
	"testing"
	"time"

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
				Installation: fake.DefaultInstallation, Provider: "lab", Living: map[string]bool{"uid-0": true},
			}
			got, err := activitytest.Run[map[string]int](t, func(ctx context.Context) (map[string]int, error) {
				return census.Unowned(ctx, activitytest.Backend(tc.stillHas), listed), nil
			})
			require.NoError(t, err)
			require.Equal(t, tc.want, got)
		})
	}
}
