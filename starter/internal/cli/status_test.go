package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

func TestOutput_ShowsInstanceOfBlockedProxy(t *testing.T) {
	t.Parallel()
	p := v1.Proxy{
		Spec: v1.ProxySpec{Port: 8080, Placement: v1.Placement{Zone: "new"}},
		Status: v1.ProxyStatus{
			Phase: v1.PhaseBlocked, IP: "10.0.0.1",
			InstanceSpec: &v1.InstanceSpec{Port: 3128, Placement: v1.Placement{Zone: "old"}},
		},
	}
	require.Subset(t, proxyRow(view{wide: true}, p), []string{"10.0.0.1:3128", "zone old"})
	require.Contains(t, description{Proxy: p}.text(view{}), "Instance spec: port 3128, zone old\n")
	require.True(t, planProbes([]v1.Proxy{p})[0].Probed)
}

func TestWideTable_ShowsReportedPlaceAndType(t *testing.T) {
	t.Parallel()
	resized := v1.Proxy{
		Spec:   v1.ProxySpec{Placement: v1.Placement{MachineType: "e2-micro"}},
		Status: v1.ProxyStatus{Region: "us-central1", Zone: "us-central1-a", MachineType: "e2-standard-4"},
	}
	require.Contains(t, proxyRow(view{wide: true}, resized),
		"region us-central1, zone us-central1-a, machine type e2-standard-4")
}

func TestReason_CoversProbesAndReplacements(t *testing.T) {
	t.Parallel()
	unhealthy := v1.Condition{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: v1.ReasonRefused}
	for want, status := range map[string]v1.ProxyStatus{
		"AwaitingProbe":      {AwaitingProbe: true},
		"Refused":            {AwaitingProbe: true, Conditions: []v1.Condition{unhealthy}},
		"ReplacementPending": {Conditions: []v1.Condition{{Type: v1.ConditionReplacementPending}}},
		"NeverHealthy":       {Conditions: []v1.Condition{unhealthy, {Type: v1.ConditionReplacementStopped}}},
	} {
		require.Equal(t, want, summary.Reason(v1.Proxy{Status: status}))
	}
}

func TestDecodeProxies_AcceptsOnlyOwnNamespacedSecret(t *testing.T) {
	t.Parallel()
	const document = "metadata: {name: a}\n" +
		"spec: {provider: gcp, port: 3128, cloudInit: {secretRef: {namespace: shop, name: squid, key: k}}}\n"
	_, err := manifest.Decode("a.yaml", strings.NewReader(document), "bank")
	require.ErrorContains(t, err, "spec.cloudInit.secretRef.namespace")
	proxies, err := manifest.Decode("a.yaml", strings.NewReader(document), "shop")
	require.NoError(t, err)
	require.Equal(t, "secret shop/squid, key k", formatCloudInit(proxies[0].Proxy.Spec.CloudInit))
}
