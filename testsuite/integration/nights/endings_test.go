//go:build tools

package nights

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
)

// killWhileItRetries returns once the fleet has told the owner of the kill.
func (f *fixture) killWhileItRetries(run *fleettest.Process) {
	f.await(run, func() bool { return strings.Contains(run.Log.String(), "retrying for") })
	run.Kill()
	isTold := func() bool { return strings.Contains(f.alerts.String(), "was killed") }
	require.Eventually(f.T, isTold, slowcloud.OutageTime+fleettest.Timeout, fleettest.Tick)
}

func TestEnding_AKillDuringTheFirstListingCreatesNoVM(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hetzner", slowcloud.Profile{}, 2, 5)
	f.cloud.GoAway()
	f.killWhileItRetries(f.startCrawl())
	require.NotContains(t, f.Read("state/log/fleet.log"), "starting Temporal")
	require.Zero(t, f.cloud.Peak())
}

func TestEnding_AKillDuringTheDeletionLeavesNoVM(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "hetzner", slowcloud.Profile{}, 1, 5)
	run := f.startCrawl()
	f.await(run, func() bool { return f.Exists("began") })
	f.cloud.GoAway()
	f.killWhileItRetries(run)
	require.Zero(t, f.cloud.VMs())
}

// startEndlessCrawl starts a run whose command notes each SIGTERM in the file "signals", and survives it.
func (f *fixture) startEndlessCrawl() *fleettest.Process {
	script := `trap 'echo TERM >>signals' TERM; while true; do curl -fs "$0/page/1" >/dev/null || sleep 1; done`
	run := f.start("run", "--no-proxy", "", "--summary", "summary.json", "--", "sh", "-c", script, f.site.Secure.URL)
	f.await(run, func() bool { return f.site.VisitCount() >= 3 })
	return run
}

func (f *fixture) requireEndedBy(run *fleettest.Process, cause string) {
	f.T.Helper()
	require.Equal(f.T, 125, f.exitCode(run))
	require.Zero(f.T, f.cloud.VMs())
	require.Equal(f.T, "TERM\n", f.Read("signals"))
	require.Contains(f.T, f.Read("summary.json"), `"cutShortBy": "`+cause+`"`)
	require.Regexp(f.T, "(?s)FAILED: the run of sh exited with 125.*cut short by "+cause, f.alerts.String())
}

func TestEnding_ByExitsThatStayDeadLeavesNoVM(t *testing.T) {
	t.Parallel()
	for _, providerType := range []string{"gcp", "hetzner"} {
		t.Run(providerType, func(t *testing.T) {
			t.Parallel()
			takeTurn(t)
			f := newFixture(t, providerType, slowcloud.Profile{Flaky: providerType == "gcp"}, 1, 5)
			f.ShortenMinutes()
			run := f.startEndlessCrawl()
			f.cloud.BreakGuests()
			f.requireEndedBy(run, "dead exits")
			require.Contains(t, f.alerts.String(), "have found no working exit for an hour: ")
		})
	}
}

func TestEnding_ByALostFleetLeavesNoVM(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "aws", slowcloud.Profile{}, 1, 5)
	run := f.startEndlessCrawl()
	f.killFleet()
	f.requireEndedBy(run, "the loss of the fleet")
}

func TestEnding_ACommandThatRemovesTheStateLeavesNoVM(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "hetzner", slowcloud.Profile{}, 1, 5)
	run := f.start("run", "--", "mv", "state", "removed")
	require.Equal(t, 123, f.exitCode(run))
	require.Contains(t, run.Log.String(), fleettest.NoPageServed)
	require.Zero(t, f.cloud.VMs())
}

func TestEnding_SparesTheVMsOfAnotherCopy(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "hetzner", slowcloud.Profile{}, 1, 5)
	other := fleettest.NewDev(t)
	other.Setenv("EGRESSFLEET_GATEWAY_PORT", fleettest.Port(t))
	other.Trust(f.site.Secure)
	require.NoError(t, os.CopyFS(other.Path("copy"), os.DirFS(f.Dir)))
	other.Edit("copy/pool.yaml", "replicas: 1", "replicas: 0")
	other.StartFleet("up", "copy")
	other.Dir = other.Path("copy")
	other.InstanceDir = other.Path("state/instances")

	run := f.startCrawl()
	f.await(run, func() bool { return atFirstVM(f) })
	other.CLI("scale", "default", "--replicas", "2")
	require.Equal(t, 125, f.exitCode(run))
	require.Regexp(t, "(?s)does not account for some instances.*Deleted 1 instance", run.Log.String())
	require.Equal(t, 2, f.cloud.VMs())
}
