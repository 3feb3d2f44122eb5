package speccheck_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// admit submits a spec as a Proxy and as the template of a Pool.
func admit(s v1.ProxySpec) (proxyErr, poolErr error) {
	s.Provider, s.Port = "local", 3128
	meta := v1.Metadata{Namespace: "default", Name: "a"}
	pool := v1.Pool{Metadata: meta, Spec: v1.PoolSpec{Replicas: new(1), Template: v1.PoolTemplate{Spec: s}}}
	return speccheck.Proxy(v1.Proxy{Metadata: meta, Spec: s}), speccheck.Pool(pool)
}

func TestAdmission_AcceptsTargetsThatCanBeProbed(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"", "example.com", "blog-.example.com:8443", "[2001:db8::1]:443"} {
		proxyErr, poolErr := admit(v1.ProxySpec{HealthCheck: v1.HealthCheck{Target: target}})
		require.NoError(t, proxyErr, target)
		require.NoError(t, poolErr, target)
	}
}

func TestAdmission_RefusesWhatCouldNeverWork(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]v1.ProxySpec{
		`healthCheck.target: "https://a.example" cannot be probed: it is a URL`: {
			HealthCheck: v1.HealthCheck{Target: "https://a.example"},
		},
		`healthCheck.target: "a.example:0" cannot be probed: port "0"`: {HealthCheck: v1.HealthCheck{Target: "a.example:0"}},
		`healthCheck.target: "a b" cannot be probed: host "a b"`:       {HealthCheck: v1.HealthCheck{Target: "a b"}},
		`drainTimeout: "2d" is out of range`:                           {DrainTimeout: "2d"},
		`cloudInit: "1228858 bytes as JSON" is more than`: {
			CloudInit: v1.CloudInit{Inline: strings.Repeat("<", 200<<10)},
		},
	} {
		proxyErr, poolErr := admit(s)
		require.ErrorContains(t, proxyErr, "spec."+want)
		require.ErrorContains(t, poolErr, "spec.template.spec."+want)
	}
}

func manyLabels(n int) map[string]string {
	labels := map[string]string{}
	for i := range n {
		labels[fmt.Sprint("key", i)] = "value"
	}
	return labels
}

func TestAdmission_LimitsEachSetOfLabels(t *testing.T) {
	t.Parallel()
	spec := v1.ProxySpec{Provider: "local", Port: 3128}
	pool := v1.Pool{
		Metadata: v1.Metadata{Namespace: "default", Name: "a", Labels: manyLabels(100)},
		Spec:     v1.PoolSpec{Replicas: new(1), Template: v1.PoolTemplate{Labels: manyLabels(100), Spec: spec}},
	}
	require.NoError(t, speccheck.Pool(pool))
	require.NoError(t, speccheck.Proxy(v1.Proxy{Metadata: pool.Metadata, Spec: spec}))

	const problem = `.labels: "101 labels" is more than 100; remove some`
	pool.Spec.Template.Labels = manyLabels(101)
	require.EqualError(t, speccheck.Pool(pool), "spec.template"+problem)
	pool.Metadata.Labels = manyLabels(101)
	require.EqualError(t, speccheck.Pool(pool), "metadata"+problem)
	require.EqualError(t, speccheck.Proxy(v1.Proxy{Metadata: pool.Metadata, Spec: spec}), "metadata"+problem)
	require.NoError(t, pool.Validate(), "a stored Pool stays valid")
}
