//go:build tools

package unattended

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

func TestWorkers_ReportAFightOverAFirewallOnEveryAPI(t *testing.T) {
	t.Parallel()
	e := fleettest.New(t)
	e.StartTemporal()
	cloud := guest.GCE(t, gcefake.Options{})
	e.Write("providers.yaml", fmt.Sprintf(`providers:
- name: gcp
  type: gcp
  gcp: {project: example-proj, zones: [us-central1-a], firewall: managed, sourceRanges: [auto],
    endpoint: "%s", insecureNoAuthentication: true}
`, cloud.URL))

	start := func(args ...string) fleettest.API {
		port, metricsPort := fleettest.Port(t), fleettest.Port(t)
		process := fleettest.Start(t, e.Command("egressfleet-worker", append(args, "--installation=fight", "--echo-port=0",
			fmt.Sprint("--api-port=", port), fmt.Sprint("--metrics-port=", metricsPort))...))
		api := fleettest.NewAPI(t, fleettest.LocalURL(port))
		process.WaitUntil(fleettest.NewAPI(t, fleettest.LocalURL(metricsPort)).Ready)
		return api
	}
	startWorkerAt := func(address string) fleettest.API {
		target := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, address)
		}))
		t.Cleanup(target.Close)
		e.Trust(target)
		// Frequent listings make the fight quick. No check is due, so the workers must ask for one.
		return start("--providers-file=providers.yaml", "--health-target", target.Listener.Addr().String(),
			"--drift-interval=1s", "--check-interval=24h")
	}
	isReported := func(api fleettest.API) bool {
		var status v1.FleetStatus
		require.True(t, api.GetJSON("/v1/status", &status))
		return slices.ContainsFunc(status.Problems, func(p v1.FleetProblem) bool {
			return p.Kind == v1.ProblemFirewallClosed && p.Provider == "gcp"
		})
	}

	first := startWorkerAt("203.0.113.7")
	first.Create("a", v1.ProxySpec{Provider: "gcp", Port: fleettest.Port(t)})
	first.WaitRunning("a")
	require.False(t, isReported(first))

	apis := []fleettest.API{first, startWorkerAt("198.51.100.9"), start("--role=api")}
	for i, api := range apis {
		require.Eventually(t, func() bool { return isReported(api) }, fleettest.StatusTimeout, fleettest.Tick,
			"API %d reports the fight", i)
	}

	e.Edit("providers.yaml", "[auto]", "[203.0.113.7/32, 198.51.100.9/32]")
	fleettest.Eventually(t, func() bool {
		_, _ = e.TryRun("egressfleet", "check", "run") // fails until the worker has reloaded the file
		return !slices.ContainsFunc(apis, isReported)
	}, "CIDRs end the report")
}
