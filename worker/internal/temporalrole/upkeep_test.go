package temporalrole

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestInstancesOf_LeavesOutProxiesWithoutAnInstance(t *testing.T) {
	t.Parallel()
	proxy := func(id, reason string) *v1.Proxy {
		return &v1.Proxy{Metadata: v1.Metadata{UID: "uid"}, Status: v1.ProxyStatus{
			ProviderID: id, Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Reason: reason}},
		}}
	}
	got := instancesOf([]*v1.Proxy{
		proxy("", v1.ReasonMaxInstancesReached),
		proxy("sold out", v1.ReasonCreateFailed),
		proxy("blocked", v1.ReasonPermanentError),
	})
	require.Equal(t, []providers.Instance{{ID: "blocked", UID: "uid"}}, got)
}
