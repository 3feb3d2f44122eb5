package apply

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestReadiness_WaitsForACreateThatFollowsAFailedOne(t *testing.T) {
	t.Parallel()
	for reason, isPending := range map[string]bool{v1.ReasonProvisioning: true, v1.ReasonCreateFailed: false} {
		p := v1.Proxy{Status: v1.ProxyStatus{
			Phase:      v1.PhaseProvisioning,
			Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason}},
			Failure:    &v1.Failure{Operation: v1.FailedCreate, Reason: v1.ReasonTransientError},
		}}
		require.Equal(t, isPending, Readiness{}.proxyStage(p).isPending, reason)
	}
}
