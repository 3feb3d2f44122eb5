package activities

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestHealth_NominatesOnlyReplaceableProxies(t *testing.T) {
	t.Parallel()
	pending := v1.Condition{Type: v1.ConditionReplacementPending}
	for name, tc := range map[string]struct {
		change func(*v1.ProxyStatus)
		want   int
	}{
		"running": {func(*v1.ProxyStatus) {}, 1},
		"blocked": {func(s *v1.ProxyStatus) { s.Phase = v1.PhaseBlocked }, 0},
		"pending": {func(s *v1.ProxyStatus) { s.SetCondition(longAgo, pending) }, 0},
	} {
		p := withHealth(&no, v1.ConditionFalse, v1.ReasonRefused, time.Now().Add(-time.Hour))
		p.Status.Phase = v1.PhaseRunning
		tc.change(&p.Status)
		r := BatchReport{Tallies: map[string]Tally{}, Reasons: map[string]int{}}
		new(Health).record(t.Context(), &r, p, probed(probe.HealthUnhealthy, false, v1.ReasonRefused))
		require.Len(t, r.Failing, tc.want, name)
	}
}
