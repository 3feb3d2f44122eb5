package health_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// countingFleet accepts replacements, except of "gone" and "broken".
type countingFleet struct{ health.Fleet }

func (countingFleet) Replace(_ context.Context, f health.Failing, _, _ string) (bool, error) {
	if f.Name == "broken" {
		return false, errors.New("no worker")
	}
	return f.Name != "gone", nil
}

type listingFleet struct {
	countingFleet
	proxy v1.Proxy
	err   error
}

func (f listingFleet) OfProvider(context.Context, string) ([]v1.Proxy, error) {
	return []v1.Proxy{f.proxy}, f.err
}

func TestReplaceFailing_StaysWithinBudget(t *testing.T) {
	t.Parallel()
	in := health.ReplaceInput{}
	for _, name := range []string{"gone", "broken", "a", "b", "c"} {
		in.Failing = append(in.Failing, health.Failing{Namespace: "default", Name: name})
	}
	const a, b, c = "default/a", "default/b", "default/c"
	for name, tc := range map[string]struct {
		fleet health.Fleet
		want  []string
	}{
		"idle":          {listingFleet{proxy: activitytest.Proxy("x", nil)}, []string{a, b}},
		"one under way": {listingFleet{proxy: activitytest.ProxyInPhase("x", v1.PhaseReplacing, 0)}, []string{a}},
		"retried":       {listingFleet{proxy: activitytest.ProxyInPhase("c", v1.PhaseReplacing, 0)}, []string{a, c}},
		"pending":       {listingFleet{proxy: activitytest.ProxyInPhase("x", v1.PhasePending, 0)}, []string{a}},
		"stuck pending": {listingFleet{proxy: activitytest.ProxyInPhase("x", v1.PhasePending, time.Hour)}, []string{a, b}},
		"listing fails": {listingFleet{err: errors.New("unavailable")}, nil},
	} {
		a := health.Activities{Fleet: tc.fleet, Disruption: disruption.Size{Count: 2}}
		out, err := a.ReplaceFailing(t.Context(), in)
		require.Equal(t, tc.want, out.Accepted, name)
		require.Equal(t, tc.want == nil, err != nil, name)
	}
}

func TestReplaceFailing_MembersTakeNoSlot(t *testing.T) {
	t.Parallel()
	in := health.ReplaceInput{Failing: []health.Failing{
		{Name: "shop-1", Pool: "shop"}, {Name: "a"}, {Name: "b"}, {Name: "shop-2", Pool: "shop"},
	}}
	a := health.Activities{Fleet: listingFleet{proxy: activitytest.Proxy("x", nil)}, Disruption: disruption.Size{Count: 1}}
	out, err := a.ReplaceFailing(t.Context(), in)
	require.NoError(t, err)
	require.Equal(t, []string{"/shop-1", "/a", "/shop-2"}, out.Accepted)
}
