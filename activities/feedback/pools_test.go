package feedback_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

type poolFleet struct {
	stubFleet
	pool v1.Pool
	err  error
}

func (f *poolFleet) FindPool(context.Context, string, string) (v1.Pool, error) { return f.pool, f.err }

func TestLookAtPool_CountsWhatAPoolCanSpare(t *testing.T) {
	t.Parallel()
	member := func(name, pool string) v1.Proxy {
		return activitytest.Proxy(name, func(p *v1.Proxy) { p.Metadata.Pool = pool })
	}
	proxies := map[string][]v1.Proxy{
		"gcp": {member("a", "shop"), member("b", "shop"), member("x", "other"), member("y", "")},
		"aws": {member("c", "shop"), member("d", "shop")},
	}
	for name, tc := range map[string]struct {
		desired, ready int
		unavailable    v1.IntOrPercent
		leaving        []string
		holds          int
	}{
		"default budget":             {desired: 4, ready: 4},
		"across providers":           {desired: 4, ready: 4, unavailable: "2", holds: 2},
		"never the last":             {desired: 4, ready: 4, unavailable: "100%", holds: 3},
		"a hold is not listed yet":   {desired: 4, ready: 4, unavailable: "2", leaving: []string{"default/c"}, holds: 1},
		"a delete is not listed yet": {desired: 4, ready: 3, unavailable: "2", holds: 1},
		"a surge is not spare":       {desired: 3, ready: 4},
		"no workflow":                {},
	} {
		f := feedback.Activities{Fleet: &poolFleet{stubFleet: stubFleet{proxies: proxies}, pool: v1.Pool{
			Metadata: v1.Metadata{Namespace: "default", Name: "shop"},
			Spec:     v1.PoolSpec{Rollout: v1.Rollout{MaxUnavailable: tc.unavailable}},
			Status: v1.PoolStatus{DesiredReplicas: tc.desired, ReadyReplicas: tc.ready, Spread: []v1.SpreadStatus{
				{Provider: "gcp"}, {Provider: "aws"}, {Provider: "gcp"},
			}},
		}}}
		got, err := f.LookAtPool(t.Context(), feedback.CapacityInput{
			Instances: []feedback.ReportedInstance{reported("gcp", "a"), reported("gcp", "b"), reported("gcp", "y")},
			Leaving:   tc.leaving,
		})
		require.NoError(t, err)
		want := feedback.PoolCapacity{Members: []string{"default/a", "default/b"}, Holds: tc.holds}
		require.Equal(t, []feedback.PoolCapacity{want}, got.Pools, name)
	}

	f := feedback.Activities{Fleet: &poolFleet{stubFleet: stubFleet{proxies: proxies}, err: errors.New("unavailable")}}
	_, err := f.LookAtPool(t.Context(),
		feedback.CapacityInput{Instances: []feedback.ReportedInstance{reported("gcp", "a")}})
	require.ErrorContains(t, err, "reading pool default/shop: unavailable")
}
