package explain_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// "status" puts the listing's number of ready members before this advice, and "explain" the Pool's own.
func TestPoolFaults_ContradictNeitherCountOfReadyMembers(t *testing.T) {
	t.Parallel()
	const (
		saysNone = "No member is ready|the workers' network"
		saysSome = "keep serving"
	)
	ready := v1.Proxy{
		Spec:   v1.ProxySpec{Port: 3128},
		Status: v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "192.0.2.1", Healthy: new(true)},
	}
	down := ready
	down.Status.Healthy = new(false)

	for name, tc := range map[string]struct {
		poolCount  int
		member     v1.Proxy
		want, omit string
	}{
		"both have one":        {1, ready, saysSome, saysNone},
		"neither has one":      {0, down, saysNone, saysSome},
		"only the listing has": {0, ready, "", saysNone + "|" + saysSome},
		"only the Pool has":    {1, down, "", saysNone + "|" + saysSome},
	} {
		for _, reason := range []string{v1.ReasonQuotaExceeded, v1.ReasonMembersNotReady, v1.ReasonMembersUnhealthy} {
			pool := v1.Pool{Status: v1.PoolStatus{
				Phase: v1.PoolStalled, DesiredReplicas: 1, Replicas: 1, ReadyReplicas: tc.poolCount,
				Conditions: []v1.Condition{{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: reason}},
			}}
			faults := explain.PoolFaults(pool, []v1.Proxy{tc.member}, noon)
			require.Len(t, faults, 1)
			assert.Regexp(t, tc.want, faults[0].Fix, "%s, %s", name, reason)
			assert.NotRegexp(t, tc.omit, faults[0].Fix, "%s, %s", name, reason)
		}
	}
}
