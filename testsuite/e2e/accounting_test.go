package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func skipUnlessLinux(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("each VM needs a loopback address of its own")
	}
}

func TestRestore_TakesBackNewerVMsAndCreatesNone(t *testing.T) {
	t.Parallel()
	skipUnlessLinux(t)
	f := newCloudFleet(t)
	f.start()
	file := filepath.Join(t.TempDir(), "fleet.tar.gz")
	require.Contains(t, f.starter("backup", file), "the database and")
	members := f.rotate()
	f.starter("apply", "--wait", "-f", f.Write("vm.yaml",
		"metadata: {name: vm}\nspec: {provider: standby, port: 3128, healthCheck: {disabled: true}}"))
	require.Contains(t, f.starterFails("restore", file), "stop that first")
	f.up.Interrupt()
	require.Contains(t, f.up.Log.String(), "billed about 4.00 USD a day")
	require.NoFileExists(t, f.Path("state/temporal.db-wal"))
	newer := f.vms()
	creates := f.primary.Count("instances.insert")

	f.Write("state/temporal.db", "")
	require.Contains(t, f.starterFails("up"), `restore FILE" if you have a backup`)
	require.Contains(t, f.starter("restore", file), "restored the database")
	f.start()
	require.Contains(t, f.up.Log.String(), "took back")
	require.Subset(t, f.shownVMs(t), members, "up was ready before its members")
	fleettest.Eventually(t, func() bool { return !f.exists("state/restored") && len(f.shownVMs(t)) == len(newer) })
	require.ElementsMatch(t, newer, f.shownVMs(t))
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), startSite(t, true)), "hello")
	require.Equal(t, creates, f.primary.Count("instances.insert"))
	f.requireDownLeavesNothing()
	require.NoDirExists(t, f.Path("state/replaced"))
}

func TestUp_AccountsForEveryVMWithoutItsState(t *testing.T) {
	t.Parallel()
	skipUnlessLinux(t)
	f := newCloudFleet(t)
	f.killDoctor()
	f.removeState()
	f.start()
	f.waitOutput(`which "doctor --create" had left`)
	f.waitOneSet(fleettest.Timeout)
	site := startSite(t, true)
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), site), "hello")

	f.expectOutput("was removed or replaced", func() { require.NoError(t, os.Remove(f.Path("state/temporal.db"))) })
	f.removeState()
	fleettest.Eventually(t, func() bool { return f.exists("state/running.json") })
	f.expectOutput("its database is gone", func() { f.signal(temporalProgram, syscall.SIGKILL) })
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), site), "hello")

	// Only the running "up" still knows the provider that has the VMs.
	before, standby, _ := strings.Cut(f.Read("providers.yaml"), "- name: standby")
	require.Contains(t, before, "primary")
	f.Write("providers.yaml", "providers:\n- name: standby"+standby)
	f.removeState()
	f.requireDownLeavesNothing()
	require.Contains(t, f.up.Log.String(), "These instances are still running")
}

func TestUp_FailedStartOnNewerTemporalLeavesTheWayBack(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.start()
	f.up.Interrupt()
	recorded := f.Read("state/temporal.db-version")
	installNewer := func(first string) {
		f.install(temporalProgram, first)
		path := filepath.Join(f.Bin, temporalProgram)
		script, err := os.ReadFile(path)
		require.NoError(t, err)
		const version = `[ "$1" = --version ] && exec echo 'temporal version 9 (Server 9.9.0, UI 9)'`
		newer := strings.Replace(string(script), "\n", fmt.Sprintf("\n%s\n", version), 1)
		require.NoError(t, os.WriteFile(path, []byte(newer), 0o700))
	}

	installNewer("exit 1")
	require.Contains(t, f.starterFails("up"), "The database is unchanged. Install a Temporal CLI with server 1.")
	require.Equal(t, recorded, f.Read("state/temporal.db-version"))

	installNewer("")
	f.install(workerProgram, "exit 1")
	require.Contains(t, f.starterFails("up"), "the worker exited")
	require.Equal(t, recorded, f.Read("state/temporal.db-version"))

	f.install(workerProgram, "")
	f.start()
	require.Equal(t, "9.9\nverified\n", f.Read("state/temporal.db-version"))
}

func (f *cloudFleet) exists(name string) bool {
	_, err := os.Stat(f.Path(name))
	return err == nil
}
