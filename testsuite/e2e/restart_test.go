package e2e

import (
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

const stickyIDs = 12

// stickyExits makes one request with each sticky id, and returns the addresses that the site saw.
func (f *supervisedFleet) stickyExits(site *httptest.Server) (exits []string) {
	f.T.Helper()
	for id := range stickyIDs {
		page := fetch(f.T, f.stickyURL(fmt.Sprint(id), f.Read("token")), site)
		exit, _, err := net.SplitHostPort(strings.TrimPrefix(page, "hello "))
		require.NoError(f.T, err)
		exits = append(exits, exit)
	}
	return exits
}

func TestRestart_AppliesSettingsAndKeepsState(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	require.Contains(t, f.starterFails("restart"), "not running")
	f.start()
	site := startSite(t, false)
	for _, log := range []string{f.Path("state/log/worker.log"), f.Path("state/log/temporal.log")} {
		const tooLong = 33 << 20
		require.NoError(t, os.Truncate(log, tooLong))
		fleettest.Eventually(t, func() bool {
			info, err := os.Stat(log)
			return err == nil && info.Size() < tooLong
		}, "up rotates "+log)
	}
	pinned := f.stickyExits(site)
	f.starter("scale", "default", "--replicas", "4", "--wait")
	first := f.pid(workerProgram)

	f.editSettings("  port: 8888", "  port: 8888\n  accessLog: true", `gateway.accessLog; run "egressfleet restart"`)
	f.edit("egressfleet.yaml", "  host: 127.0.0.1 #", "  host: localhost #")
	temporal := f.pid(temporalProgram)
	require.Contains(t, f.starter("restart"), "restarted")
	require.Equal(t, pinned, f.stickyExits(site))
	require.Contains(t, f.Read("state/log/worker.log"), "gateway request")
	require.Equal(t, temporal, f.pid(temporalProgram))
	fleettest.Eventually(t, func() bool { return syscall.Kill(first, 0) != nil }, "the old worker exits")

	f.install(temporalProgram, ": a new release")
	require.Contains(t, f.starter("restart"), "restarting Temporal")
	require.NotEqual(t, temporal, f.pid(temporalProgram))
	require.Contains(t, f.starter("get", "pools"), "4/4")
	require.Equal(t, pinned, f.stickyExits(site))
	fleettest.Eventually(t, func() bool { return f.requestsOf("admin") == 3*stickyIDs })

	f.up.Interrupt()
	f.start()
	require.Equal(t, pinned, f.stickyExits(site))
	require.Equal(t, 4*stickyIDs, f.requestsOf("admin"))
	f.starter("down")
	left, err := fs.Glob(os.DirFS(f.Path("state/gateway")), "*")
	require.NoError(t, err)
	require.Equal(t, []string{"bans.json", "pauses.json"}, left, "only what sites have asked for outlasts the fleet")
}

func TestUp_RestartsWhatExits(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.start()
	site := startSite(t, false)
	pinned := f.stickyExits(site)
	fleettest.Eventually(t, func() bool {
		saved, _ := os.ReadFile(f.Path("state/gateway/sessions.json"))
		return strings.Count(string(saved), "usedAt") == stickyIDs
	})
	f.starter("scale", "default", "--replicas", "4", "--wait")
	f.killTemporal()
	require.Contains(t, f.starter("get", "pools"), "4/4")

	// Now three faults at once: the settings are invalid, Temporal cannot start, and the worker is killed.
	f.editSettings("  port: 8888", "  port: 8888\n  maxHeaderBytes: 1024", "applied the edited settings")
	f.editSettings("banStatus: [403]}", "rate: fast}", "egressfleet.yaml:")
	f.install(temporalProgram, "exit 1")
	f.expectOutput("Temporal exited unexpectedly (exit status 1", func() { f.signal(temporalProgram, syscall.SIGKILL) })
	f.expectOutput("the worker exited unexpectedly", func() { f.signal(workerProgram, syscall.SIGKILL) })
	require.Equal(t, pinned, f.stickyExits(site))
	long := site.URL + "/" + strings.Repeat("x", 8000)
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, statusThrough(t, f.poolURL(f.Read("token")), long))

	f.expectOutput("Temporal is running again", func() { f.install(temporalProgram, "") })
	// The new worker has yet to connect, and a change that no worker takes within seconds is refused.
	workerReady := fleettest.LocalURL(f.MetricsPort) + "/readyz"
	f.up.WaitUntil(func() bool { return statusForHost(t, workerReady, "localhost") == http.StatusOK })
	f.starter("scale", "default", "--replicas", "1", "--wait")
	f.up.Interrupt()
}

// statusForHost returns the status of a request that names host, as a page's does after DNS rebinding.
func statusForHost(t *testing.T, url, host string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	req.Host = host
	resp, err := ownhttp.Client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

// requireNoRebinding checks the ports of a running "up" or "dev" that have no login.
func (f *fixture) requireNoRebinding(output string) {
	f.T.Helper()
	ui := regexp.MustCompile(`Web UI +(http://[^/]+)`).FindStringSubmatch(output)
	require.NotNil(f.T, ui)
	for _, url := range []string{
		ui[1] + "/", ui[1] + "/api/v1/namespaces/default/workflows", fleettest.LocalURL(f.MetricsPort) + "/metrics",
	} {
		require.Equal(f.T, http.StatusOK, statusForHost(f.T, url, "localhost:1"), url)
		require.Equal(f.T, http.StatusForbidden, statusForHost(f.T, url, "rebound.invalid:1"), url)
	}
	status := statusForHost(f.T, fleettest.LocalURL(f.APIPort)+"/v1/proxies", "rebound.invalid:1")
	require.Contains(f.T, []int{http.StatusUnauthorized, http.StatusForbidden}, status)
}
