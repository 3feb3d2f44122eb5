//go:build tools

package alerts_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	problemAlert = "EgressfleetCriticalProblem"
	unknownAlert = "EgressfleetProblemsUnknown"
)

// splitFleet has the processes of the Helm chart: a worker, an API, and two gateways that are each other's peers.
type splitFleet struct {
	*fixture
	gatewayPorts []int
	gateways     []*fleettest.Process
}

func TestProblems_ReachPrometheusFromSplitRoles(t *testing.T) {
	f := newSplitFleet(t)
	f.waitValue(`count(egressfleet_problems_stale == 0)`, 4)
	f.waitValue(`absent(egressfleet_problems{severity="critical"})`, 1)

	t.Log("One site refuses both gateways, and another asks one of them for a pause.")
	for n := range 30 {
		f.fetch(n%2, "denies.test", http.StatusForbidden)
	}
	for range 10 {
		f.fetch(0, "limits.test", http.StatusOK)
	}
	f.fetch(0, "limits.test", http.StatusTooManyRequests)
	f.waitValue(`sum(egressfleet_gateway_failures_total{cause="denied"})`, 30)
	f.waitValue(`sum(egressfleet_gateway_requests_total{result="ok"})`, 41)
	f.waitValue(`count(egressfleet_problems{kind="SiteFailing"})`, 2)
	f.waitValue(`count(egressfleet_gateway_paused_sites == 1)`, 2)
	for _, kind := range []string{"SiteFailing", "SitePaused"} {
		f.waitValue(alertsOfKind(kind), 1)
		require.Contains(t, f.Shell(`curl -fsS "$API/v1/status"`), kind)
	}
	f.waitValue(`count(egressfleet_problems{kind="SitePaused"})`, 1) // only one gateway knows the site's share
	f.followRunbook(problemAlert)

	t.Log("The dashboard counts each of them once.")
	f.waitValue("max("+f.panelQuery("Problems", 0)+")", 1)
	f.waitValue(f.panelQuery("Problems", 1), 0)
	f.waitValue("count("+f.panelQuery("Failures by cause", 0)+")", 6)
	f.waitValue(f.panelQuery("Pauses and bans", 0), 1)
	f.waitValue(f.panelQuery("Pauses and bans", 1), 0)
	f.waitValue("count("+f.panelQuery("Budgets used", 0)+" > 0)", 1)

	t.Log("Without Temporal, the processes say that they are stale, and still follow the crawl.")
	require.NoError(t, f.server.Stop(syscall.SIGKILL))
	for range 15 {
		f.fetch(1, "breaks.test", http.StatusInternalServerError)
	}
	f.waitValue(`max(egressfleet_problems{kind="SiteFailing"})`, 2)
	f.waitValue(`count(egressfleet_problems{kind="TemporalDown"})`, 3)
	f.waitValue(f.panelQuery("Problems", 1), 3)
	f.waitValue(alertsOfKind("TemporalDown"), 0) // it has alerts of its own
	f.waitFiring(unknownAlert, false)

	t.Log("Dead gateways export no problems, which is no good news.")
	for _, gateway := range f.gateways {
		gateway.Kill()
	}
	f.waitValue(alertsOfKind("GatewayDown"), 1)
	f.waitValue(f.panelQuery("Problems", 1), 3)
	f.waitFiring(unknownAlert, true)
	f.followRunbook(unknownAlert)
}

func newSplitFleet(t *testing.T) *splitFleet {
	t.Helper()
	f := &splitFleet{fixture: &fixture{Env: fleettest.New(t)}, gatewayPorts: []int{fleettest.Port(t), fleettest.Port(t)}}
	f.server = f.StartPersistentTemporal()
	exit := httptest.NewServer(http.HandlerFunc(answerWithStatusInPath))
	t.Cleanup(exit.Close)
	f.Write("proxies.txt", exit.URL)
	f.Write("providers.yaml", "providers: [{name: local, type: local, local: {dir: "+f.Path("instances")+"}}]")

	f.Setenv("EGRESSFLEET_GATEWAY_PEERS", fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d", f.gatewayPorts[0], f.gatewayPorts[1]))
	f.metricsPorts = []int{fleettest.Port(t), f.MetricsPort}
	f.startRole("api", f.metricsPorts[0])
	f.startRole("worker", f.metricsPorts[1])
	for _, port := range f.gatewayPorts {
		f.gateways = append(f.gateways, f.launchGateway(port, fleettest.Port(t)))
	}
	f.startPrometheus()
	f.SetRunbookVars()
	return f
}

// answerWithStatusInPath is an exit that answers in place of every site.
func answerWithStatusInPath(w http.ResponseWriter, r *http.Request) {
	status, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
	if err != nil {
		status = http.StatusOK
	}
	if status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "600")
	}
	w.WriteHeader(status)
}

func (f *splitFleet) fetch(gateway int, site string, status int) {
	f.T.Helper()
	proxy := &url.URL{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", f.gatewayPorts[gateway])}
	transport := &http.Transport{Proxy: http.ProxyURL(proxy), DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: fleettest.Timeout}
	response, err := client.Get(fmt.Sprintf("http://%s/%d", site, status))
	require.NoError(f.T, err)
	require.NoError(f.T, response.Body.Close())
	require.Equal(f.T, status, response.StatusCode)
}

// alertsOfKind returns a query for the number of firing alerts about a kind of problem.
func alertsOfKind(kind string) string {
	return fmt.Sprintf(`count(ALERTS{alertname=%q, alertstate="firing", kind=%q}) or vector(0)`, problemAlert, kind)
}

func (f *fixture) panelQuery(title string, index int) string {
	f.T.Helper()
	panels := loadDashboard(f.T).Panels
	found := slices.IndexFunc(panels, func(p panel) bool { return p.Title == title })
	require.NotEqual(f.T, -1, found, "the dashboard has no panel %q", title)
	return panels[found].Targets[index].expand("30s")
}

// waitValue waits until a query returns a single sample, with the wanted value.
func (f *fixture) waitValue(expr string, want float64) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool {
		found, err := f.query(expr)
		return err == nil && len(found) == 1 && float64(found[0].Value) == want
	}, "%s becomes %v", expr, want)
}
