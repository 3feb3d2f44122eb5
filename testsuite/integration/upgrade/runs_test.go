//go:build tools

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// startRun returns a run whose command lasts until end is called, and the command's proxy.
func startRun(t *testing.T, f *fleettest.Supervised) (_ *fleettest.Process, proxy string, end func() error) {
	t.Helper()
	proxyURL := regexp.MustCompile(`proxy (http://\S+)\n`)
	cmd := f.Command("egressfleet", "run", "--", "sh", "-c", "echo proxy $http_proxy; exec cat >/dev/null 2>&1")
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	run := fleettest.Start(t, cmd)
	run.WaitUntil(func() bool { return proxyURL.MatchString(run.Log.String()) })
	end = func() error { return errors.Join(stdin.Close(), run.Wait()) }
	return run, proxyURL.FindStringSubmatch(run.Log.String())[1], end
}

func newFolderForRuns(t *testing.T, from release) *fleettest.Supervised {
	t.Helper()
	programs := from.build(t)
	f := &fleettest.Supervised{Folder: fleettest.NewFolderOf(t, programs, "--provider", "local")}
	f.InstallRelease(programs)
	f.Edit("providers.yaml", "type: local", "type: local\n    maxInstances: 2")
	return f
}

func TestUpgrade_KeepsWhatARunHasLeft(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithRuns, func(t *testing.T, from release) {
		const budget = 100_000
		const robotsPath = "/robots.txt" // which the gateway fetches by default since 0.10.0
		large := testsite.StartOwn(t, func(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
			if v.Path != robotsPath {
				_, _ = w.Write(make([]byte, budget*3/5))
			}
		}).Plain
		busy := testsite.StartOwn(t, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
			if v.Path != robotsPath {
				testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "3600")(w, req, v)
			}
		})
		f := newFolderForRuns(t, from)
		f.Edit("egressfleet.yaml", "  port: 8888",
			fmt.Sprintf("  port: 8888\n  budgets: [{provider: local, bytes: %dB, per: month}]", budget))
		_, proxy, end := startRun(t, f)
		fleettest.Fetch(t, proxy, large.URL, nil)
		require.Equal(t, http.StatusTooManyRequests, fleettest.StatusThrough(t, proxy, busy.Plain.URL))
		requireReplays(f.Env)
		require.NoError(t, end())

		f.InstallRelease(fleettest.Programs())
		run, proxy, end := startRun(t, f)
		require.Contains(t, run.Log.String(), busy.IP+" has asked for a pause")
		require.Greater(t, f.FleetStatus(t).Budgets[0].UsedBytes, int64(budget/2))
		fleettest.Fetch(t, proxy, testsite.Hello(t).Plain.URL, nil) // without a page, the run would fail
		require.NoError(t, end())
		require.Empty(t, f.Instances())
	})
}

func TestUpgrade_CleansUpAfterAKilledRun(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithRuns, func(t *testing.T, from release) {
		hook := testsite.Start(t, testsite.Options{})
		f := newFolderForRuns(t, from)
		settings := f.Read("egressfleet.yaml") + "notify: {url: '" + hook.Plain.URL + "'}\n"
		f.Write("egressfleet.yaml", settings)
		run, _, _ := startRun(t, f)
		requireReplays(f.Env)
		var host struct{ PID int }
		require.NoError(t, json.Unmarshal([]byte(f.Read("state/running.json")), &host))
		// Each would clean up after the other.
		require.NoError(t, syscall.Kill(host.PID, syscall.SIGSTOP))
		run.Kill()
		f.Signal(fleettest.WorkerProgram, syscall.SIGKILL)
		require.NoError(t, syscall.Kill(host.PID, syscall.SIGKILL))
		require.NotEmpty(t, f.Instances())
		f.RequireDeclaredState()

		f.InstallRelease(fleettest.Programs())
		f.Write("egressfleet.yaml", settings+"  slip: [\n")
		out, err := f.TryRun("egressfleet", "run", "--", "true")
		require.EqualError(t, err, "exit status 125", out)
		require.Contains(t, out, "cleaning up after an earlier run")
		require.Empty(t, f.Instances())
		require.Equal(t, 1, hook.VisitCount(), "the release's last good settings have the address")

		f.Write("egressfleet.yaml", settings)
		_, proxy, end := startRun(t, f)
		require.Equal(t, http.StatusOK, fleettest.StatusThrough(t, proxy, hook.Plain.URL))
		require.NoError(t, end())
		require.Empty(t, f.Instances())
	})
}

// All runs count as one token. Without the stored runs, a site would have only its share of all 80 requests.
func TestUpgrade_KeepsTheSharesOfSitesInRuns(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithShares, func(t *testing.T, from release) {
		f := &usedFleet{Supervised: newFolderForRuns(t, from)}
		f.Start()
		crawlNewSite := func(proxy string, pages int) (name string) {
			site := testsite.StartOwn(t, testsite.RespondWith(http.StatusOK))
			for range pages {
				fleettest.Fetch(t, proxy, site.Plain.URL, nil)
			}
			return site.IP
		}
		_, firstProxy, endFirst := startRun(t, f.Supervised)
		_, secondProxy, endSecond := startRun(t, f.Supervised)
		wantShares := map[string]float64{
			crawlNewSite(firstProxy, 40):  1,
			crawlNewSite(secondProxy, 20): 0.5,
			crawlNewSite(secondProxy, 20): 0.5,
		}
		require.NoError(t, endFirst())
		require.NoError(t, endSecond())

		f.InstallRelease(fleettest.Programs())
		requireReplays(f.Env)
		f.CLI("restart")
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			for site, want := range wantShares {
				require.InDelta(c, want, f.readSite(c, site).Share, 0.1, site) // earlier requests have faded more
			}
		}, fleettest.Timeout, fleettest.Tick)
	})
}
