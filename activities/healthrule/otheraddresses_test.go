package healthrule

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestOtherAddresses_TakesAFewProxiesFromEveryPlace(t *testing.T) {
	t.Parallel()
	proxy := func(provider, region, ip string, healthy bool) *v1.Proxy {
		return &v1.Proxy{
			Spec:   v1.ProxySpec{Provider: provider, Port: 3128, Placement: v1.Placement{Region: region}},
			Status: v1.ProxyStatus{Phase: v1.PhaseRunning, IP: ip, Healthy: &healthy},
		}
	}
	neverProbed := proxy("kvm", "", "10.0.0.1", true)
	neverProbed.Spec.HealthCheck.Disabled = true
	require.Equal(t, []string{
		"192.0.2.2:3128", "192.0.2.3:3128", "192.0.2.4:3128", "192.0.2.5:3128", "198.51.100.1:3128",
	}, OtherAddresses([]*v1.Proxy{
		proxy("aws", "east", "192.0.2.1", false),
		proxy("aws", "east", "192.0.2.2", true),
		proxy("aws", "east", "192.0.2.3", true),
		proxy("aws", "east", "192.0.2.4", true),
		proxy("aws", "west", "192.0.2.5", true),
		proxy("gcp", "east", "198.51.100.1", false),
		proxy("gcp", "east", "", true),
		neverProbed,
	}))
}
