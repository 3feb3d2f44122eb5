package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestDecode_MixesKinds(t *testing.T) {
	t.Parallel()
	all, err := Decode("f", strings.NewReader(`metadata: {name: a}
spec: {provider: local, port: 1}
---
kind: Proxy
metadata: {name: b}
spec: {provider: local, port: 1}
---
items:
- kind: Pool
  metadata: {name: a}
  spec: {replicas: 0, template: {spec: {provider: local, port: 1}}, rollout: {maxSurge: 0, maxUnavailable: 25%}}
`), "crawl")
	require.NoError(t, err)
	require.NoError(t, CheckUnique(all), "a proxy and a Pool may share a name")
	proxies, pools := Split(all)
	require.Len(t, proxies, 2)
	require.Equal(t, []v1.Pool{{
		Kind: v1.KindPool, Metadata: v1.Metadata{Namespace: "crawl", Name: "a"},
		Spec: v1.PoolSpec{
			Replicas: new(0), Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "local", Port: 1}},
			Rollout: v1.Rollout{MaxSurge: "0", MaxUnavailable: "25%"},
		},
	}}, pools)
	require.ErrorContains(t, CheckUnique(append(all, all[2])), "is a duplicate")
}

func TestDecode_ReadsStandbyAndMinReady(t *testing.T) {
	t.Parallel()
	for _, standby := range []string{"true", `"true"`, "True", "yes"} {
		all, err := Decode("f", strings.NewReader(`kind: Pool
metadata: {name: a}
spec:
  replicas: 1
  template: {spec: {port: 1}}
  rollout: {minReady: 0.5d}
  spread: [{provider: a, standby: "false"}, {provider: b, standby: `+standby+`}]
`), "default")
		require.NoError(t, err, standby)
		require.Equal(t, []v1.SpreadEntry{{Provider: "a"}, {Provider: "b", Standby: true}}, all[0].Pool.Spec.Spread)
		require.Equal(t, v1.Rollout{MinReady: "12h"}, all[0].Pool.Spec.Rollout)
	}
}

func TestDecode_NamesFieldOfInvalidPool(t *testing.T) {
	t.Parallel()
	const valid = "kind: Pool\nmetadata: {name: a}\nspec: {replicas: 1, template: {spec: {provider: local, port: 1}}}"
	for want, edit := range map[string][2]string{
		`line 1: kind: "Pod" is not supported; use Proxy or Pool`: {"Pool", "Pod"},
		"line 1: kind: a list is not a single value":              {"Pool", "[Pool]"},
		`add "kind: Pool"`:                                   {"kind: Pool", ""},
		`line 2: duplicate key "kind"`:                       {"Pool", "Pool\nkind: Proxy"},
		`spec.replicas: "-1" is out of range`:                {"replicas: 1", "replicas: -1"},
		`spec.replicas is required`:                          {"replicas: 1,", ""},
		`line 3: spec.replicas: "two" is not a whole number`: {"replicas: 1", "replicas: two"},
		`line 3: spec: unknown key "replica"`:                {"replicas", "replica"},
		`spec.template.spec.healthCheck.target: "a b"`:       {"port: 1", "port: 1, healthCheck: {target: a b}"},
		`spec.template.spec.port is required`:                {"port: 1", "port: 0"},
		`spec.rollout.maxSurge: "1.5" is not valid`:          {"template", "rollout: {maxSurge: 1.5}, template"},
		`spec.rollout.maxSurge: "half" is not valid`:         {"template", "rollout: {maxSurge: half}, template"},
		`line 3: spec.rollout.minReady: "30" is not a`:       {"template", "rollout: {minReady: 30}, template"},
		`line 3: spec.spread[0].standby: "true" is set`:      {"template", "spread: [{standby: true}], template"},
		`line 3: spec.spread[0].standby: "maybe"`:            {"template", "spread: [{standby: maybe}], template"},
		"are both 0": {"template", "rollout: {maxSurge: 0}, template"},
		"spec.template.spec.cloudInit: is not a mapping": {"port: 1", "port: 1, cloudInit: hunter2"},
	} {
		_, err := Decode("f.yaml", strings.NewReader(strings.Replace(valid, edit[0], edit[1], 1)), "default")
		require.ErrorContains(t, err, "f.yaml: document 1: ")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
