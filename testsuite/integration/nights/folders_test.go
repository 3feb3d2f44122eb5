//go:build tools

package nights

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// leaveVMs stops the folder's fleet once it has n VMs that run.
func (f *fixture) leaveVMs(n int) {
	up := f.start("up")
	f.await(up, func() bool { return len(f.cloud.Boots()) == n && strings.Contains(up.Log.String(), "Gateway ") })
	up.Interrupt()
}

func TestRun_InAFreshCheckoutLeavesUnknownVMsToDown(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "aws", slowcloud.Profile{}, 2, 5)
	f.leaveVMs(2)
	require.NoError(t, os.RemoveAll(f.Path("state")))

	for range 2 { // the first failure must not give the second run the right to delete
		run := f.startCrawl()
		require.Equal(t, 125, f.exitCode(run))
		require.NotContains(t, run.Log.String(), "starting Temporal")
		require.Equal(t, 2, f.cloud.VMs())
	}
	require.Regexp(t, `does not account for 2 instances.*egressfleet down`, f.alerts.String())

	require.Zero(t, f.exitCode(f.start("down")))
	require.Zero(t, f.exitCode(f.startCrawl()))
	require.Equal(t, 2, f.cloud.Peak())
	require.Zero(t, f.cloud.VMs())
}

// On the second night, the database still calls the deleted VMs of the first ready.
func TestRun_LeavesAStoppedFleetWithoutVMsNightAfterNight(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	f := newFixture(t, "gcp", slowcloud.Profile{}, 0, 5)
	f.leaveVMs(0)
	f.Edit("pool.yaml", "replicas: 0", "replicas: 3")
	f.cloud.GoAway()
	for range 2 {
		visits := f.site.VisitCount()
		run := f.startCrawl()
		require.Zero(t, f.exitCode(run))
		require.Zero(t, f.cloud.VMs())
		require.Len(t, testsite.ExitsOf(f.site.VisitsSince(visits), true), 3)
		require.NotContains(t, run.Log.String(), "CRITICAL")
	}
}

func TestRun_AdvisesWhatMakesOneConnectionUseEveryVM(t *testing.T) {
	t.Parallel()
	for user, exits := range map[string]int{"": 1, "tls-intercept": 3} {
		t.Run("user "+user, func(t *testing.T) {
			t.Parallel()
			takeTurn(t)
			f := newFixture(t, "hetzner", slowcloud.Profile{}, 3, 5)
			run := f.start("run", "--no-proxy", "", "--user", user, "--",
				"sh", "-c", `curl -fsS "$0" >/dev/null`, f.site.Secure.URL+"/page/[1-70]")
			require.Zero(t, f.exitCode(run))
			require.Len(t, testsite.ExitsOf(f.site.Visits(), true), exits)
			if exits == 1 {
				require.Regexp(t, "hardly used 2 of 3 paid exits.*--user tls-intercept", run.Log.String())
			} else {
				require.NotContains(t, run.Log.String(), "warning")
			}
		})
	}
}

func TestRun_TwoFoldersStartAtOnceWithTheDefaultPorts(t *testing.T) {
	t.Parallel()
	takeTurn(t)
	if jupyter, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:8888"); err == nil { // or it is busy
		defer jupyter.Close()
	}
	runs := map[*fixture]*fleettest.Process{}
	for _, providerType := range []string{"hetzner", "aws"} {
		f := newFixture(t, providerType, slowcloud.Profile{}, 2, 5)
		f.Vars = slices.DeleteFunc(f.Vars, func(v string) bool { return strings.Contains(v, "_PORT=") })
		runs[f] = nil
	}
	for f := range runs {
		runs[f] = f.startCrawl()
	}
	for f, run := range runs {
		f.await(run, func() bool { return atFirstVM(f) })
		f.CLI("restart")
	}
	for f, run := range runs {
		require.Zero(t, f.exitCode(run))
		require.Contains(t, run.Log.String(), "for the gateway, in place of 8888")
		require.NotRegexp(t, "(?i)warning", run.Log.String())
		f.checkCrawl(2)
		require.Zero(t, f.cloud.VMs())
	}
}
