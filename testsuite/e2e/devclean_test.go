package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDevClean_DeletesInstancesOfOwnProviders(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir, instances := filepath.Join(root, "dev"), filepath.Join(root, "instances")
	providers, proxies := filepath.Join(root, "providers.yaml"), filepath.Join(root, "proxies.yaml")
	t.Cleanup(func() { (&world{t: t, instances: instances}).killInstances() })
	require.NoError(t, os.WriteFile(providers,
		fmt.Appendf(nil, "providers: [{name: mine, type: local, local: {dir: %q}}]", instances), 0o600))
	require.NoError(t, os.WriteFile(proxies,
		fmt.Appendf(nil, "metadata: {name: a}\nspec: {provider: mine, port: %d}", freePort(t)), 0o600))
	env := devEnv(t, dir)
	startDev(t, env, "--providers", providers, "--proxies", proxies).interrupt()
	require.Len(t, processesUnder(t, instances), 1)
	require.NoError(t, os.Remove(providers))

	clean := exec.CommandContext(t.Context(), filepath.Join(bin, "starter"), "dev", "clean")
	clean.Env = env
	out, err := clean.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Empty(t, processesUnder(t, instances))
	require.NoDirExists(t, dir)
}
