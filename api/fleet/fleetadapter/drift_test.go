package fleetadapter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestExpected_SaysWhichErrorAProxyAwaits(t *testing.T) {
	t.Parallel()
	created := time.Unix(1, 0)
	since := time.Unix(2, 0)
	for _, tc := range []struct {
		phase      v1.Phase
		kind       string
		status     v1.ConditionStatus
		reason     string
		waiting    bool
		lastWorked time.Time
	}{
		{v1.PhaseBlocked, v1.ConditionProvisioned, v1.ConditionUnknown, v1.ReasonPermanentError, true, since},
		{v1.PhaseBlocked, v1.ConditionProvisioned, v1.ConditionFalse, v1.ReasonPermanentError, true, created},
		{v1.PhaseBlocked, v1.ConditionProvisioned, v1.ConditionFalse, v1.ReasonNeverHealthy, false, created},
		{v1.PhaseRunning, v1.ConditionProvisioned, v1.ConditionFalse, v1.ReasonPermanentError, false, created},
		{v1.PhaseDeleting, v1.ConditionDeleting, v1.ConditionTrue, v1.ReasonPermanentError, true, created},
		{v1.PhaseDeleting, v1.ConditionDeleting, v1.ConditionTrue, v1.ReasonQuotaExceeded, false, created},
	} {
		e := expected(v1.Proxy{Status: v1.ProxyStatus{
			Phase: tc.phase, Since: since, InstanceCreatedAt: created,
			Conditions: []v1.Condition{{Type: tc.kind, Status: tc.status, Reason: tc.reason}},
		}})
		require.Equal(t, tc.waiting, e.AwaitsConfig, tc)
		require.Equal(t, tc.lastWorked, e.LastWorked, tc)
	}
}
