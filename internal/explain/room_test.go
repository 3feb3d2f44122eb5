package explain_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

func TestPoolFaults_AdvisesDeletingAServingMemberOnlyInAFullPool(t *testing.T) {
	t.Parallel()
	// The Pool's own count still has both members, as for some seconds after a delete.
	pool := v1.Pool{Status: v1.PoolStatus{DesiredReplicas: 2, ReadyReplicas: 2, Conditions: []v1.Condition{
		{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: v1.ReasonMaxInstancesReached},
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonRollingOut},
	}}}
	member := func(name string, phase v1.Phase) v1.Proxy {
		return v1.Proxy{Metadata: v1.Metadata{Name: name}, Status: v1.ProxyStatus{Phase: phase, IP: "203.0.113.7"}}
	}
	advice := func(members ...v1.Proxy) string { return fmt.Sprint(explain.PoolFaults(pool, members, time.Now())) }

	require.Contains(t, advice(member("a", v1.PhaseRunning), member("b", v1.PhaseRunning)), "egressfleet delete a")
	require.NotContains(t, advice(member("a", v1.PhaseDeleting), member("b", v1.PhaseRunning)), "egressfleet delete b")
	require.NotContains(t, advice(member("b", v1.PhaseRunning)), "egressfleet delete b")
}
