package healthrule

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestUsableUnverified_ResponseDisprovesOnlyFailuresBeforeTheTunnel(t *testing.T) {
	t.Parallel()
	for failure, want := range map[string]bool{
		v1.ReasonUnreachable:    true,
		v1.ReasonProxyTLSFailed: true,
		v1.ReasonAuthRequired:   true,
		v1.ReasonRefused:        true,
		v1.ReasonNoEgress:       false,
	} {
		unhealthy := v1.Proxy{Status: v1.ProxyStatus{
			Healthy:    new(false),
			Conditions: []v1.Condition{{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: failure}},
		}}
		_, usable := UsableUnverified(unhealthy, probe.Verdict{Reason: v1.ReasonInconclusive, Responding: true})
		require.Equal(t, want, usable, failure)
	}
}

func TestReplaceable_LeavesANewMemberToItsPool(t *testing.T) {
	t.Parallel()
	p := v1.Proxy{Status: v1.ProxyStatus{Phase: v1.PhaseRunning, AwaitingProbe: true}}
	require.True(t, Replaceable(p))
	p.Metadata.Pool = "shop"
	require.False(t, Replaceable(p))
}
