//go:build tools

package nights

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// longestNight exceeds the default limits of the start and the deletion together.
	longestNight = 40 * time.Minute
	// The crawler opens all its connections at its start, and keeps them.
	connections, pagesPerConnection = 8, 2
	// startCost is the CPU time that is set aside for the start of one fleet.
	startCost = 24 * time.Second
	// A fleet that only waits for its VMs takes about an eighth of a core. The other half of each core is for the
	// starts, and for the long nights, which take no turn.
	fleetsPerCore = 4
)

var (
	places = make(chan struct{}, fleetsPerCore*runtime.NumCPU())
	starts = time.Tick(startCost / time.Duration(runtime.NumCPU()))
)

// takeTurn waits until the machine has room for the test's fleet, and keeps that room until the test ends.
//
// Spacing the starts is not enough. Fleets that starve each other take longer, so ever more of them would run at once,
// until none could finish a TLS handshake in time.
func takeTurn(t *testing.T) {
	places <- struct{}{}
	t.Cleanup(func() { <-places })
	<-starts
}

// fixture is a folder from "init" on a slow cloud.
type fixture struct {
	fleettest.Folder
	cloud  *slowcloud.Cloud
	site   *testsite.Site
	alerts *output.Log
	// pages replaces serveAddress for the crawler's requests, if it is set.
	pages atomic.Pointer[testsite.Answer]
}

func newFixture(t *testing.T, providerType string, profile slowcloud.Profile, replicas, maxInstances int) *fixture {
	t.Helper()
	f := &fixture{cloud: slowcloud.Start(t, providerType, profile), alerts: new(output.Log)}
	f.site = testsite.Start(t, testsite.Options{Answer: f.serve, Logs: isPage})
	owner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(f.alerts, r.Body)
	}))
	t.Cleanup(owner.Close)

	f.Folder = fleettest.NewFolder(t, "--provider", providerType, "--agent", "NightBot",
		"--health-target", f.site.Secure.Listener.Addr().String())
	f.Trust(f.site.Secure)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true)
	f.Setenv("EGRESSFLEET_NOTIFY_URL", owner.URL)
	f.Setenv("AWS_EC2_METADATA_DISABLED", true)
	placeholder, settings := f.cloud.Settings()
	f.Edit("providers.yaml", placeholder, settings)
	f.Edit("providers.yaml", "maxInstances: 5", fmt.Sprint("maxInstances: ", maxInstances))
	f.Edit("pool.yaml", "replicas: 2", fmt.Sprint("replicas: ", replicas))
	return f
}

func isPage(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/page/") }

func (f *fixture) serve(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
	if answer := f.pages.Load(); answer != nil && isPage(r) {
		(*answer)(w, r, v)
		return
	}
	serveAddress(w, r, v)
}

// serveAddress makes the site a health target too. It gives this machine an address that is reserved for documentation.
func serveAddress(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	address := v.Exit()
	if address == "127.0.0.1" {
		address = "203.0.113.7"
	}
	_, _ = io.WriteString(w, address)
}

// startCrawl starts a run, whose command first creates the file "began". It writes a line to "pages" for each page.
func (f *fixture) startCrawl() *fleettest.Process {
	script := fmt.Sprintf(`touch began; for c in $(seq %d); do curl -fsS -w '\n' "%s/page/$c/[1-%d]" >>pages & done; wait`,
		connections, f.site.Secure.URL, pagesPerConnection)
	return f.start("run", "--no-proxy", "", "--summary", "summary.json", "--missing", "missing.jsonl",
		"--", "sh", "-c", script)
}

func (f *fixture) start(args ...string) *fleettest.Process {
	return fleettest.Start(f.T, f.Command("egressfleet", args...))
}

// await returns once the condition holds, or p has exited.
func (f *fixture) await(p *fleettest.Process, condition func() bool) {
	f.T.Helper()
	require.Eventually(f.T, func() bool { return condition() || !p.Running() }, longestNight, fleettest.Tick)
}

func (f *fixture) exitCode(p *fleettest.Process) int {
	f.T.Helper()
	f.await(p, func() bool { return false })
	f.T.Log("\n" + p.Log.String())
	return fleettest.ExitCode(f.T, p.Wait())
}
