package kubernetes_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

func TestRBAC_NodeAccessIsOptional(t *testing.T) {
	t.Parallel()
	require.Len(t, kubeapi.Rules(t, rolePath, installation), 5)
	require.Equal(t, []kubeapi.Rule{{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"get"}}},
		kubeapi.Rules(t, nodesPath, installation))
	var component struct {
		Kind      string   `json:"kind"`
		Resources []string `json:"resources"`
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "deploy", "kubernetes", "kustomization.yaml")), &component))
	require.Equal(t, "Component", component.Kind)
	require.Equal(t, []string{"rbac.yaml"}, component.Resources, "cluster-wide permissions must be opt-in")
}

func TestGuide_RoleMatchesShippedRole(t *testing.T) {
	t.Parallel()
	_, rest, found := strings.Cut(read(t, "docs", "providers", "kubernetes.md"), "kind: Role\n")
	require.True(t, found)
	manifest, _, _ := strings.Cut(rest, "```")
	var role struct{ Rules []kubeapi.Rule }
	require.NoError(t, yaml.Unmarshal([]byte(manifest), &role))
	require.Equal(t, kubeapi.Rules(t, rolePath, installation), role.Rules)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(append([]string{"..", ".."}, path...)...))
	require.NoError(t, err)
	return string(data)
}
