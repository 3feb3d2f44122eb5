//go:build tools

package alerts_test

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// orphans exceeds the number that GC deletes without --force.
const orphans = 6

const (
	quotaProxy      = "quota-1" // its zone is out of quota
	stuckProxy      = "stuck-1" // its deletion fails
	openProxy       = "open-1"  // accepts the outside prober
	unknownWorkflow = "stranger"
)

func TestAlerts_FireAndResolve(t *testing.T) { //nolint:paralleltest // it takes the machine
	w := newWorld(t)
	w.causeAlerts()
	for _, alert := range []string{
		"EgressfleetQuotaExceeded", "EgressfleetStuckDeleting", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetBreakerOpen", "EgressfleetOpenProxy", "EgressfleetWorkflowTaskFailures", "EgressfleetScheduleNotRun",
	} {
		w.waitFiring(alert)
	}
	t.Run("every dashboard query returns data", w.checkDashboard)
	t.Run("every exported metric is documented", w.checkMetricsDocumented)
	w.followRunbook("EgressfleetStuckDeleting") // the runbook resolves this one
	w.clearFaults()
	for _, alert := range []string{
		"EgressfleetQuotaExceeded", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetScheduleNotRun", "EgressfleetOpenProxy", "EgressfleetBreakerOpen", "EgressfleetWorkflowTaskFailures",
	} {
		w.followRunbook(alert)
	}
	for _, alert := range []string{
		"EgressfleetQuotaExceeded", "EgressfleetStuckDeleting", "EgressfleetTargetDown", "EgressfleetGCRefused",
		"EgressfleetScheduleNotRun", "EgressfleetOpenProxy", "EgressfleetBreakerOpen",
	} {
		w.waitResolved(alert)
	}
	w.checkOutageAlerts()
}

// causeAlerts triggers every alert that can fire while the worker and Temporal are up.
func (w *world) causeAlerts() {
	w.injectFaults()
	for _, name := range []string{openProxy, "local-2"} {
		w.create(name, "local", "")
	}
	for n := range orphans + 2 {
		w.create(fmt.Sprintf("gcp-%d", n), "gcp", `, "placement": {"zone": "us-central1-a"}`)
	}
	w.create(quotaProxy, "gcp", `, "placement": {"zone": "us-central1-b"}`)
	w.create(stuckProxy, "gcp", `, "placement": {"zone": "us-central1-c"}, "deadlines": {"delete": "1s"}`)
	for n := range orphans + 2 {
		w.waitPhase(fmt.Sprintf("gcp-%d", n), "Running")
	}
	for _, name := range []string{stuckProxy, openProxy, "local-2"} {
		w.waitPhase(name, "Running")
	}
	w.deleteProxy(stuckProxy)
	w.deleteProxy("local-2")
	require.NoError(w.t, w.fleet.RunSweep(w.t.Context(), fleet.DriftSweep(), drift.Input{}, nil))
	w.other.Inject(gcefake.Fault{Answer: gcefake.Captured("get-503-backend")})
	require.NoError(w.t, w.fleet.RunSweep(w.t.Context(), fleet.HealthRound(), health.Input{}, nil))
	require.NoError(w.t, w.fleet.RunSweep(w.t.Context(), fleet.OpenProxyCheck(), openproxy.Input{}, nil))
	w.waitPhase("local-2", "")
	for n := range orphans {
		require.NoError(w.t, w.temporal.TerminateWorkflow(w.t.Context(),
			proxy.WorkflowID("default", fmt.Sprintf("gcp-%d", n)), "", "create an orphan"))
	}
	require.Eventually(w.t, func() bool {
		in := gc.Input{Providers: []string{"gcp"}, MinAge: time.Second}
		return w.fleet.RunSweep(w.t.Context(), fleet.OrphanGC(), in, nil) != nil
	}, soon, time.Second, "GC refuses the sweep")
}

func (w *world) injectFaults() {
	w.cloud.Addresses(func(n uint64) string { return fmt.Sprintf("127.0.9.%d", n%250+1) }) // nothing listens there
	w.cloud.Inject(gcefake.Fault{
		Method: "instances.insert", Zone: "us-central1-b", Answer: gcefake.Captured("create-403-quotaExceeded"),
	})
	w.cloud.Inject(gcefake.Fault{
		Method: "instances.delete", Zone: "us-central1-c", Answer: gcefake.Captured("get-503-backend"),
	})
	require.NoError(w.t, w.fleet.PauseSchedule(w.t.Context(), fleet.DriftSweep().ID, "trigger the alert"))
	_, err := w.temporal.ExecuteWorkflow(w.t.Context(), sdk.StartWorkflowOptions{
		ID: unknownWorkflow, TaskQueue: proxy.TaskQueue,
	}, "NobodyKnows")
	require.NoError(w.t, err)
}

func (w *world) deleteProxy(name string) {
	_, err := w.fleet.Delete(w.t.Context(), "default", name, "planned", fleet.Request{})
	require.NoError(w.t, err)
}

func (w *world) waitFiring(alert string) {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return len(w.firing(alert)) > 0 }, soon, tick, "%s fires", alert)
}

func (w *world) waitResolved(alert string) {
	w.t.Helper()
	require.Eventually(w.t, func() bool {
		found, err := w.query(firing(alert))
		return err == nil && len(found) == 0
	}, soon, tick, "%s resolves", alert)
}

func (w *world) checkDashboard(t *testing.T) {
	for _, q := range loadDashboard(t).queries() {
		require.Eventually(t, func() bool {
			found, err := w.query(q.expand("30s"))
			require.NoError(t, err, q.Expr)
			for _, sample := range found {
				if !math.IsNaN(float64(sample.Value)) {
					return true
				}
			}
			return false
		}, soon, tick, "no data for %s", q.Expr)
	}
}

func (w *world) checkMetricsDocumented(t *testing.T) {
	known := documentedMetrics(t)
	found, err := w.query(`count by (__name__) ({__name__=~"egressfleet_.+"})`)
	require.NoError(t, err)
	require.Greater(t, len(found), 30)
	for _, sample := range found {
		require.True(t, known[string(sample.Metric["__name__"])], "%s is undocumented", sample.Metric["__name__"])
	}
}

// clearFaults fixes the causes that no runbook command can fix.
func (w *world) clearFaults() {
	w.cloud.Heal()
	w.other.Heal()
	for _, name := range []string{openProxy, fmt.Sprintf("gcp-%d", orphans), fmt.Sprintf("gcp-%d", orphans+1)} {
		w.deleteProxy(name)
	}
}

// followRunbook runs the shell blocks of an alert's runbook in order.
func (w *world) followRunbook(alert string) {
	w.t.Helper()
	name := quotaProxy
	if alert == "EgressfleetStuckDeleting" {
		name = stuckProxy
	}
	for _, r := range alerts(w.t) {
		if r.Alert != alert {
			continue
		}
		raw, err := os.ReadFile(r.runbook(w.t))
		require.NoError(w.t, err)
		for _, command := range commands(string(raw)) {
			cmd := exec.CommandContext(w.t.Context(), "bash", "-euc", command)
			cmd.Dir = w.dir
			cmd.Env = append(os.Environ(), "TEMPORAL_ADDRESS="+w.server.Address,
				fmt.Sprintf("EGRESSFLEET_API_PORT=%d", w.api), "API="+w.url(""),
				"METRICS="+fmt.Sprintf("http://127.0.0.1:%d", w.workerMetrics),
				"CONFIG="+filepath.Join(w.dir, "worker.yaml"), "NAME="+name, "PROVIDER=gcp", "WORKFLOW="+unknownWorkflow)
			out, err := cmd.CombinedOutput()
			require.NoError(w.t, err, "%s: %s\n%s", alert, command, out)
		}
	}
}

// checkOutageAlerts stops the worker, then Temporal, and restarts both.
func (w *world) checkOutageAlerts() {
	kill(w.worker)
	w.waitFiring("EgressfleetNoWorkers")
	require.NoError(w.t, w.server.End(syscall.SIGTERM))
	w.waitFiring("EgressfleetSnapshotStale")
	require.NoError(w.t, w.server.Start(w.t.Context()))
	w.run("worker again", filepath.Join(w.dir, "worker.yaml"))
	for _, alert := range []string{"EgressfleetNoWorkers", "EgressfleetSnapshotStale"} {
		w.waitResolved(alert)
		w.followRunbook(alert)
	}
}
