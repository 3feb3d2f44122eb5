package activities_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
)

// countingFleet has one busy proxy. It accepts replacements, except of "gone" and "broken".
type countingFleet struct{ activities.Probed }

func (countingFleet) Busy(context.Context, string) (int, error) { return 1, nil }

func (countingFleet) Replace(_ context.Context, f activities.Failing, _, _ string) (bool, error) {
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

func inPhase(name string, phase v1.Phase, age time.Duration) v1.Proxy {
	return member(name, func(p *v1.Proxy) {
		p.Status = v1.ProxyStatus{Phase: phase, Since: time.Now().Add(-age), Replacements: 1}
	})
}

func TestReplaceFailing_StaysWithinBudget(t *testing.T) {
	t.Parallel()
	in := activities.Replacement{Budget: 2}
	for _, name := range []string{"gone", "broken", "a", "b", "c"} {
		in.Failing = append(in.Failing, activities.Failing{Namespace: "default", Name: name})
	}
	const a, b, c = "default/a", "default/b", "default/c"
	for name, tc := range map[string]struct {
		fleet activities.Probed
		want  []string
	}{
		"idle":           {listingFleet{proxy: member("x", nil)}, []string{a, b}},
		"one under way":  {listingFleet{proxy: inPhase("x", v1.PhaseReplacing, 0)}, []string{a}},
		"retried":        {listingFleet{proxy: inPhase("c", v1.PhaseReplacing, 0)}, []string{a, c}},
		"pending":        {listingFleet{proxy: inPhase("x", v1.PhasePending, 0)}, []string{a}},
		"stuck pending":  {listingFleet{proxy: inPhase("x", v1.PhasePending, time.Hour)}, []string{a, b}},
		"listing fails":  {listingFleet{err: errors.New("unavailable")}, nil},
		"no ProxyLister": {countingFleet{}, []string{a}},
	} {
		h := activities.Health{Fleet: tc.fleet, Disruption: disruption.Size{Count: 2}}
		out, err := h.ReplaceFailing(t.Context(), in)
		require.Equal(t, tc.want, out.Asked, name)
		require.Equal(t, tc.want == nil, err != nil, name)
	}
}

func TestLookAtPool_ReportsFreeSlots(t *testing.T) {
	t.Parallel()
	f := activities.Feedback{Disruption: disruption.Size{Count: 5}, Fleet: &stubFleet{proxies: map[string][]v1.Proxy{"gcp": {
		inPhase("other", v1.PhaseReplacing, 0), inPhase("shown", v1.PhaseReplacing, 0), member("lagging", nil),
		member("held", func(p *v1.Proxy) { p.Status.Held = true }),
	}}}}
	got, err := f.LookAtPool(t.Context(), activities.FeedbackLook{
		Accused: []activities.Accused{reported("gcp", "a")},
		Leaving: []string{"default/shown", "default/lagging", "default/held", "default/elsewhere"},
	})
	require.NoError(t, err)
	require.Equal(t, map[string]int{"gcp": 2}, got.Slots)
}
