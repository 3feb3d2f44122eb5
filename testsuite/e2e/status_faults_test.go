//go:build tools

package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// The tests of this file inject one fault each. They require that "status" names its cause first, and that all is
// well after the step that it gives. Where that step is a command, they run it as printed.

func startCloudFleet(t *testing.T) *cloudFleet {
	t.Helper()
	f := newCloudFleet(t)
	f.edit("egressfleet.yaml", "\napi:", "\ncheck: {interval: 10s}\napi:")
	f.edit("pool.yaml", "healthCheck: {replaceAfter: 10s}", "healthCheck: {replaceAfter: 30m}")
	f.start()
	f.waitProblems()
	return f
}

func (f *cloudFleet) waitFirstProblem(kind, pattern string) v1.FleetProblem {
	f.T.Helper()
	s, p := f.waitProblem(kind, pattern)
	require.Equal(f.T, p, s.Problems[0])
	return p
}

// runStep runs the first command of a problem's next step.
func (f *cloudFleet) runStep(p v1.FleetProblem) {
	f.T.Helper()
	command := regexp.MustCompile(`"egressfleet ([^"]+)"`).FindStringSubmatch(p.Next)
	require.NotNil(f.T, command, p.Next)
	f.starter(strings.Fields(command[1])...)
}

func (f *cloudFleet) members() []v1.Proxy {
	var list struct{ Items []v1.Proxy }
	f.read(f.T, &list)
	return list.Items
}

func TestStatusNames_DeadProvider(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	revive := f.primary.Inject(gcefake.Fault{Drop: true})
	f.waitFirstProblem(v1.ProblemProviderFailing, `^Provider primary does not answer .*network`)
	revive()
	f.waitProblems()
}

func TestStatusNames_WrongCredential(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	correct := f.primary.Inject(gcefake.Fault{Answer: gcefake.Captured("get-401")})
	p := f.waitFirstProblem(v1.ProblemProviderFailing, `^Provider primary rejects its credentials .*\| Correct the cred`)
	correct()
	f.runStep(p)

	// A drift sweep during the fault may have blocked members. The fix was at the backend, so they need their own step.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		problems := f.fleetStatus(c).Problems
		for _, p := range problems {
			if p.Kind == v1.ProblemProxyFailing {
				f.runStep(p)
			}
		}
		require.Empty(c, problems)
	}, statusTimeout, time.Second)
}

func TestStatusNames_HungProxy(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	hung := f.members()[0]
	f.outage.hang(netip.MustParseAddr(hung.Status.IP))
	traffic := startTraffic(t, f.poolURL(f.Read("token")))
	f.waitFirstProblem(v1.ProblemExitFailing, `cannot use exit `+hung.Metadata.Name+` .*egressfleet replace`)
	p := f.waitFirstProblem(v1.ProblemProxyFailing, `^Proxy `+hung.Metadata.Name+` .*no response`)
	require.Equal(t, v1.SeverityWarning, p.Severity)
	require.NotContains(t, p.Next, "firewall")
	traffic.stop()
	f.runStep(p)
	fleettest.Eventually(t, func() bool {
		return !slices.ContainsFunc(f.members(), func(m v1.Proxy) bool {
			return m.Status.InstanceCreatedAt.Equal(hung.Status.InstanceCreatedAt) && m.Metadata.UID == hung.Metadata.UID
		})
	})
	f.outage.end() // the next VM may get the same address
	f.waitProblems()
}

// The VMs refuse connections, as behind a firewall that rejects them. Loopback cannot drop packets.
func TestStatusNames_ClosedFirewall(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	f.outage.begin(false)
	p := f.waitFirstProblem(v1.ProblemProxyFailing, `^3 proxies of pool default .*firewall admits this machine on port`)
	require.Equal(t, v1.SeverityCritical, p.Severity)
	f.outage.end()
	f.waitProblems()
}

func TestStatusNames_BannedExit(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	banned := f.members()[0]
	api := f.API
	api.Token = strings.TrimSpace(f.Read("token"))
	api.Expect(http.StatusOK, http.MethodPost, "/v1/discovery/report",
		v1.Report{Proxy: "default/" + banned.Metadata.Name, Domain: "shop.example", Kind: v1.ReportBanned})
	f.runStep(f.waitFirstProblem(v1.ProblemExitsBanned, `^shop.example has banned 1 exit .*`+banned.Metadata.Name))
	f.waitProblems()
}

func TestStatusNames_PausedSite(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	var refused atomic.Bool
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if refused.CompareAndSwap(false, true) {
			w.Header().Set("Retry-After", "600")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	t.Cleanup(site.Close)
	proxy := f.poolURL(f.Read("token"))
	require.Equal(t, http.StatusTooManyRequests, statusThrough(t, proxy, site.URL))
	for range 3 { // which is enough for a site to count as failing
		require.Equal(t, http.StatusTooManyRequests, statusThrough(t, proxy, site.URL))
	}
	f.runStep(f.waitFirstProblem(v1.ProblemSitePaused, `^127.0.0.1 is paused for another \d+ minutes .*Retry-After`))
	require.Empty(t, f.fleetStatus(t).Problems)

	// A kill must not bring the pause back.
	f.expectOutput("the worker is running again", func() { f.signal(workerProgram, syscall.SIGKILL) })
	f.waitProblems(v1.ProblemProcessRestarted)
	require.Equal(t, http.StatusOK, statusThrough(t, proxy, site.URL))
}

func TestStatusNames_TemporalDown(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	f.install(temporalProgram, "exit 7")
	f.signal(temporalProgram, syscall.SIGKILL)
	f.waitFirstProblem(v1.ProblemTemporalDown, `status 7.*temporal.log`)
	require.Len(t, f.fleetStatus(t).Pools, 1)

	// With the worker hung as well, only "up" is left to ask.
	f.signal(workerProgram, syscall.SIGSTOP)
	s, _ := f.waitProblem(v1.ProblemWorkerDown, `worker.log`)
	require.Equal(t, v1.ProblemTemporalDown, s.Problems[1].Kind)
	f.signal(workerProgram, syscall.SIGKILL)

	f.install(temporalProgram, "")
	f.waitProblems(v1.ProblemProcessRestarted, v1.ProblemProcessRestarted)
}

func TestStatusNames_InvalidEdit(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	f.edit("egressfleet.yaml", "banStatus: [403]}", "banStatus: [403], rate: fast}")
	f.waitFirstProblem(v1.ProblemInvalidEdit,
		`egressfleet.yaml: line \d+: gateway.sites\[0\].rate: is not a rate.*\| Correct the file`)
	f.edit("egressfleet.yaml", "rate: fast", "rate: 5")
	f.waitProblems()
}

func TestStatusNames_UnownedVMs(t *testing.T) {
	t.Parallel()
	f := startCloudFleet(t)
	f.stop()
	f.removeState()
	f.startAgain()
	f.waitFirstProblem(v1.ProblemUnownedInstances, `^3 instances run without a proxy .*3.00 USD a day.*adopt --yes`)
	f.waitProblems(v1.ProblemUnownedInstances) // and no advice that would create a second set
}
