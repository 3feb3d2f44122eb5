package visibility

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestWithOpenProxy_DefaultsOnlyWhenServing(t *testing.T) {
	t.Parallel()
	since := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	var p v1.Proxy
	p.Status.Phase, p.Status.Since, p.Status.IP = v1.PhaseRunning, since, "10.0.0.1"
	c, known := WithOpenProxy(p).Status.Condition(v1.ConditionOpenProxy)
	require.True(t, known)
	require.Equal(t, v1.ConditionUnknown, c.Status)
	require.Equal(t, v1.ReasonNoSecondProber, c.Reason)
	require.Equal(t, since, c.LastTransitionTime)

	p.Status.Conditions = []v1.Condition{{Type: v1.ConditionOpenProxy, Status: v1.ConditionFalse, Reason: v1.ReasonClosed}}
	require.Equal(t, p, WithOpenProxy(p), "an existing condition is preserved")
	p.Status.Conditions, p.Status.Phase = nil, v1.PhaseProvisioning
	require.Equal(t, p, WithOpenProxy(p), "not serving")
}
