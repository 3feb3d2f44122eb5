package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestOf_SaysWhatIsUncheckedWithoutAProblem(t *testing.T) {
	t.Parallel()
	statusOf := func(provider string, health v1.ConditionStatus, reason string) v1.FleetStatus {
		p := &v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: "one"}, Spec: v1.ProxySpec{Provider: provider, Port: 3128},
			Status: v1.ProxyStatus{
				Phase: v1.PhaseRunning, IP: "192.0.2.1",
				Conditions: []v1.Condition{{Type: v1.ConditionHealthy, Status: health, Reason: reason}},
			},
		}
		s := Of(Input{Proxies: []*v1.Proxy{p}, Providers: []v1.Provider{{Name: "here", Type: "local"}}})
		require.Empty(t, s.Problems)
		return s
	}

	require.Empty(t, statusOf("gcp", v1.ConditionTrue, v1.ReasonHealthy).Unchecked)
	require.Contains(t, statusOf("gcp", v1.ConditionTrue, v1.ReasonInconclusive).Unchecked, "explain one")
	responding := statusOf("gcp", v1.ConditionTrue, v1.ReasonNoTarget).Unchecked
	require.Contains(t, responding, "health.target")
	require.NotContains(t, responding, "no response")
	require.Contains(t, statusOf("gcp", v1.ConditionUnknown, v1.ReasonNoTarget).Unchecked, "no response from one")
	require.Contains(t, statusOf("here", v1.ConditionTrue, v1.ReasonNoTarget).Unchecked, "echo.certificate")
}
