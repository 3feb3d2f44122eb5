//go:build tools

package alerts_test

import (
	"fmt"
	"math"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// orphans exceeds the number that GC deletes without --force.
const orphans = 6

// quotaWindow is how long the rule of EgressfleetQuotaExceeded remembers a failure.
const quotaWindow = 2 * time.Minute

const (
	quotaProxy      = "quota-1" // its zone is out of quota
	stuckProxy      = "stuck-1" // its deletion fails
	openProxy       = "open-1"  // accepts the outside prober
	unknownWorkflow = "unknown"
)

func TestAlerts_FireAndResolve(t *testing.T) {
	f := newFixture(t)
	f.causeAlerts()
	for _, alert := range []string{
		"EgressfleetQuotaExceeded", "EgressfleetStuckDeleting", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetBreakerOpen", "EgressfleetOpenProxy", "EgressfleetWorkflowTaskFailures", "EgressfleetScheduleNotRun",
		"EgressfleetLastingWarning",
	} {
		f.waitFiring(alert, true)
	}
	f.followRunbook("EgressfleetLastingWarning")
	f.checkGatewayAlerts()
	f.causePoolAlerts()
	t.Run("every dashboard query returns data", f.checkDashboard)
	t.Run("every exported metric is documented", f.checkMetricsDocumented)
	f.resolvePoolAlerts()
	f.followRunbook("EgressfleetStuckDeleting") // the runbook resolves this one
	f.clearFaults()
	for _, alert := range []string{
		"EgressfleetQuotaExceeded", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetScheduleNotRun", "EgressfleetOpenProxy", "EgressfleetBreakerOpen", "EgressfleetWorkflowTaskFailures",
	} {
		f.followRunbook(alert)
	}
	for _, alert := range []string{
		"EgressfleetStuckDeleting", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetScheduleNotRun", "EgressfleetOpenProxy", "EgressfleetBreakerOpen",
	} {
		f.waitFiring(alert, false)
	}
	quotaResolved := func() bool { return f.firingIs("EgressfleetQuotaExceeded", false) }
	require.Eventually(t, quotaResolved, quotaWindow+fleettest.Timeout, time.Second, "the quota alert resolves")
	f.checkOutageAlerts()
}

// causeAlerts triggers every alert that can fire while the worker and Temporal are up.
func (f *fixture) causeAlerts() {
	f.injectFaults()
	for _, name := range []string{openProxy, "local-2"} {
		f.create(name, "local", "")
	}
	for n := range orphans + 2 {
		f.create(fmt.Sprintf("gcp-%d", n), "gcp", `, "placement": {"zone": "us-central1-a"}`)
	}
	f.create(quotaProxy, "gcp", `, "placement": {"zone": "us-central1-b"}`)
	f.create(stuckProxy, "gcp", `, "placement": {"zone": "us-central1-c"}, "deadlines": {"delete": "1s"}`)
	for n := range orphans + 2 {
		f.waitPhase(fmt.Sprintf("gcp-%d", n), "Running")
	}
	for _, name := range []string{stuckProxy, openProxy, "local-2"} {
		f.waitPhase(name, "Running")
	}
	f.deleteProxy(stuckProxy)
	f.deleteProxy("local-2")
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.DriftSweep(), drift.Input{}, nil))
	f.other.Inject(gcefake.Fault{Answer: gcefake.Captured("get-503-backend")})
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.HealthRound(), health.Input{}, nil))
	require.NoError(f.T, f.fleet.RunSweep(f.T.Context(), schedules.OpenProxyCheck(), openproxy.Input{}, nil))
	f.waitPhase("local-2", "")
	for n := range orphans {
		require.NoError(f.T, f.temporal.TerminateWorkflow(f.T.Context(),
			proxy.WorkflowID("default", fmt.Sprintf("gcp-%d", n)), "", "create an orphan"))
	}
	require.Eventually(f.T, func() bool {
		in := gc.Input{Providers: []string{"gcp"}, MinAge: time.Second}
		return f.fleet.RunSweep(f.T.Context(), schedules.OrphanGC(), in, nil) != nil
	}, fleettest.Timeout, time.Second, "GC refuses the sweep")
}

func (f *fixture) injectFaults() {
	f.cloud.Addresses(func(n uint64) string { return fmt.Sprintf("127.0.9.%d", n%250+1) }) // nothing listens there
	f.cloud.Inject(gcefake.Fault{
		Method: "instances.insert", Zone: "us-central1-b", Answer: gcefake.Captured("create-403-quotaExceeded"),
	})
	f.cloud.Inject(gcefake.Fault{
		Method: "instances.delete", Zone: "us-central1-c", Answer: gcefake.Captured("get-503-backend"),
	})
	require.NoError(f.T, f.fleet.PauseSchedule(f.T.Context(), schedules.DriftSweep().ID, "trigger the alert"))
	_, err := f.temporal.ExecuteWorkflow(f.T.Context(), sdk.StartWorkflowOptions{
		ID: unknownWorkflow, TaskQueue: proxy.TaskQueue,
	}, "UnknownType")
	require.NoError(f.T, err)
}

func (f *fixture) deleteProxy(name string) {
	_, err := f.fleet.Delete(f.T.Context(), "default", name, "planned", fleet.Request{})
	require.NoError(f.T, err)
}

// waitFiring waits until an alert is firing or, if want is false, resolved.
func (f *fixture) waitFiring(alert string, want bool) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool { return f.firingIs(alert, want) }, "%s: want firing=%t", alert, want)
}

// firingIs is false if the query fails.
func (f *fixture) firingIs(alert string, want bool) bool {
	samples, err := f.query(`ALERTS{alertname="` + alert + `", alertstate="firing"}`)
	return err == nil && (len(samples) > 0) == want
}

func (f *fixture) checkDashboard(t *testing.T) {
	for _, q := range loadDashboard(t).queries() {
		fleettest.Eventually(t, func() bool {
			f.requestThroughGateway("provider-static") // latency quantiles need recent requests
			found, err := f.query(q.expand("30s"))
			require.NoError(t, err, q.Expr)
			for _, sample := range found {
				if !math.IsNaN(float64(sample.Value)) {
					return true
				}
			}
			return false
		}, "no data for %s", q.Expr)
	}
}

func (f *fixture) checkMetricsDocumented(t *testing.T) {
	known := documentedMetrics(t)
	found, err := f.query(`count by (__name__) ({__name__=~"egressfleet_.+"})`)
	require.NoError(t, err)
	require.Greater(t, len(found), 30)
	for _, sample := range found {
		require.True(t, known[string(sample.Metric["__name__"])], "%s is undocumented", sample.Metric["__name__"])
	}
}

// clearFaults fixes the causes that no runbook command can fix.
func (f *fixture) clearFaults() {
	f.cloud.Heal()
	f.other.Heal()
	for _, name := range []string{openProxy, fmt.Sprintf("gcp-%d", orphans), fmt.Sprintf("gcp-%d", orphans+1)} {
		f.deleteProxy(name)
	}
}

// followRunbook runs the shell blocks of an alert's runbook in order.
func (f *fixture) followRunbook(alert string) {
	f.T.Helper()
	name := quotaProxy
	if alert == "EgressfleetStuckDeleting" {
		name = stuckProxy
	}
	metricsPort := f.MetricsPort
	if strings.HasPrefix(alert, "EgressfleetGateway") {
		metricsPort = f.gateway.metricsPort
	}
	f.Setenv("METRICS", fleettest.LocalURL(metricsPort))
	f.Setenv("NAME", name)
	for _, block := range runbookBlocks(f.T, alert) {
		f.Shell(block.Code)
	}
}

// checkOutageAlerts stops the worker, then Temporal, and restarts both.
func (f *fixture) checkOutageAlerts() {
	f.workerRole.Kill()
	f.waitFiring("EgressfleetNoWorkers", true)
	require.NoError(f.T, f.server.Stop(syscall.SIGTERM))
	f.waitFiring("EgressfleetSnapshotStale", true)
	f.waitFiring("EgressfleetGatewayViewStale", true)
	require.NoError(f.T, f.server.Start(f.T.Context()))
	f.startRole("worker", f.MetricsPort)
	for _, alert := range []string{"EgressfleetNoWorkers", "EgressfleetSnapshotStale", "EgressfleetGatewayViewStale"} {
		f.waitFiring(alert, false)
		f.followRunbook(alert)
	}
}
