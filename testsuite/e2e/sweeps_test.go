package e2e

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// runGC runs `egressfleet gc` and returns the sweep of the only provider.
func runGC(f *fleettest.Env, args ...string) gc.Sweep {
	f.T.Helper()
	var r gc.Result
	require.NoError(f.T, json.Unmarshal(f.CLIJSON(append([]string{"gc"}, args...)...), &r))
	require.Len(f.T, r.Sweeps, 1)
	return r.Sweeps[0]
}

func TestSweeps_RunOnScheduleAndCollectOrphans(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.Write("worker.yaml", f.Read("worker.yaml")+"check: {interval: 2s}\n")
	f.StartWorker()
	for _, name := range []string{"a", "b"} {
		f.Create(name, spec)
	}
	f.WaitRunning("a")
	b := f.WaitRunning("b")

	for name, every := range map[string]string{"gc": "10m0s", "drift": "2m0s", "check": "2s"} {
		require.Contains(t, f.CLI(name, "status"), ": every "+every+"\n")
	}
	require.Contains(t, f.CLI("drift", "run"), "local     2")
	require.Contains(t, f.CLI("check", "run"), "Reachable")
	fleettest.Eventually(t, func() bool { // wait for a scheduled run
		list := listProviders(f)
		return len(list.Items) == 1 && list.Items[0].Check != nil && list.Items[0].Check.Targets[0].Ready
	})
	ignored := f.Write("ignored.yaml", "metadata: {name: c}\nspec: {provider: local, port: 1, cloudInit: {inline: x}}")
	require.Contains(t, f.Shell("bin/egressfleet apply --dry-run -f "+ignored), `provider "local" ignores cloudInit`)

	workflowCLI(f, "terminate", "--workflow-id", "proxy/default/b")
	f.WaitListed(1)
	young := runGC(f, "plan", "--everything")
	require.Equal(t, []int{2, 2, 0}, []int{young.Listed, young.TooNew, young.Orphans}, "both are below the minimum age")
	require.Zero(t, runGC(f, "run").Deleted)
	require.Len(t, f.Instances(), 2)

	// The workflow input can lower the minimum age.
	workflowCLI(f, "execute", "--type", gc.WorkflowType, "--task-queue", "egressfleet", "--workflow-id", "manual-gc",
		"--input", `{"minAge": 1}`)
	fleettest.Eventually(t, func() bool { return len(f.Instances()) == 1 }, "the orphan is deleted")
	require.NotContains(t, f.Instances(), filepath.Base(b.Status.ProviderID))
	require.Equal(t, v1.PhaseRunning, f.Get("a").Status.Phase)
	deleteAll(f)
}

func TestDrift_ReplacesLostInstance(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.Write("worker.yaml", strings.Replace(f.Read("worker.yaml"),
		"steadyPoll: 1s", "steadyPoll: 1h\ndrift: {interval: 1s}", 1))
	f.StartWorker()
	f.Create("a", spec)
	require.Contains(t, f.CLI("drift", "status"), "drift-sweep: every 1s\n")
	first := f.WaitRunning("a").Status.InstanceCreatedAt
	for _, pids := range f.Instances() {
		require.NoError(t, syscall.Kill(pids[0], syscall.SIGKILL))
	}
	waitReplaced(f, "a", first)
	deleteAll(f)
}

func TestDrain_DeletesProxiesAndReportsOrphans(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	for _, name := range []string{"a", "b", "c"} {
		f.Create(name, spec)
		f.WaitRunning(name)
	}
	require.Contains(t, f.CLIFails("drain", "--all"), "pass --yes to delete these 3")
	require.Len(t, f.Instances(), 3)
	workflowCLI(f, "terminate", "--workflow-id", "proxy/default/c")
	f.WaitListed(2)
	// The orphan makes every drain time out. Repeat until one gets far enough to report it.
	var left string
	fleettest.Eventually(t, func() bool {
		left = f.CLIFails("drain", "--provider", "local", "--yes", "--timeout", "5s")
		return strings.Contains(left, "Young")
	})
	require.Contains(t, left, "default/c")
	require.Len(t, f.Instances(), 1)

	workflowCLI(f, "execute", "--type", gc.WorkflowType, "--task-queue", "egressfleet", "--workflow-id", "manual-gc",
		"--input", `{"minAge": 1}`)
	f.WaitListed(0)
	require.Equal(t, "nothing is left\n", f.CLI("drain", "--all", "--yes"))
	require.Empty(t, f.Instances())
	require.Empty(t, f.InstanceFiles())
}
