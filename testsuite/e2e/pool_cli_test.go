package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestStarter_PoolLifecycle(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.Write("providers.yaml", fmt.Sprintf("providers:\n- {name: local, type: local, local: {dir: %s}}\n"+
		"- {name: other, type: local, local: {dir: %s}}\n", f.InstanceDir, f.Path("other")))
	f.StartWorker()
	file := f.Write("pool.yaml", fmt.Sprintf(`kind: Pool
metadata: {name: shop}
spec:
  replicas: 1
  template: {spec: {port: %d, drainTimeout: 1s, cloudInit: {inline: "#cloud-config"}}}
  spread: [{provider: local}, {provider: other}]
  rollout: {maxSurge: 2}
`, fleettest.Port(t)))
	t.Cleanup(func() {
		_, _ = f.TryRun("egressfleet", "delete", "pool", "shop", "--force", "--wait", "--timeout", "10s")
	})

	require.Contains(t, f.CLI("apply", "-f", file, "--wait"), "pool default/shop is Ready: 1 of 1 ready")
	require.Contains(t, f.CLI("scale", "shop", "--replicas", "2", "--wait"), "2 of 2 ready")
	old := f.WaitMembers(2)
	require.Contains(t, f.CLI("rotate", "shop", "--wait"), "2 of 2 ready")
	members := f.WaitMembers(2)
	require.False(t, slices.ContainsFunc(members, func(name string) bool { return slices.Contains(old, name) }))

	saved := f.Write("saved.yaml", f.CLI("get", "pool", "shop", "-o", "yaml"))
	require.Contains(t, f.CLI("apply", "-f", saved), "pool default/shop unchanged")

	workflowCLI(f, "terminate", "--workflow-id", "pool/default/shop")
	fleettest.Eventually(t, func() bool {
		return strings.Contains(f.CLI("get", "pools"), "apply it again to take back its members (2)")
	})
	f.Write("pool.yaml", strings.Replace(f.Read("pool.yaml"), "replicas: 1", "replicas: 2", 1))
	require.Contains(t, f.CLI("apply", "-f", file, "--wait"), "2 of 2 ready")
	require.Equal(t, members, f.WaitMembers(2), "the Pool takes its members back")

	require.Contains(t, f.CLIFails("drain", "--provider", "other"), "remove other from spec.spread")
	require.Contains(t, f.CLI("drain", "--provider", "other", "--yes"), "nothing is left")
	f.WaitMembers(2)
	require.Len(t, f.Instances(), 2, "both members are on local")
	var p v1.Pool
	require.NoError(t, json.Unmarshal(f.CLIJSON("get", "pool/shop"), &p))
	require.Equal(t, []v1.SpreadEntry{{Provider: "local"}}, p.Spec.Spread)

	require.Contains(t, f.CLI("delete", "pool", "shop", "--wait"), "pool default/shop is gone")
	require.Empty(t, f.Instances())
	require.Empty(t, f.InstanceFiles())
}
