package health

import (
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	healthact "github.com/egressfleet/egressfleet/activities/health"
)

// ProbeWorkflowType is stored in Temporal and must not change.
const ProbeWorkflowType = "HealthProbe"

// probeCooldown keeps a run open after its probe. Its ID absorbs further requests meanwhile,
// which bounds the probes of a proxy however many gateways ask.
const probeCooldown = 10 * time.Second

// ProbeWorkflowID returns the ID of a proxy's Probe workflow.
func ProbeWorkflowID(namespace, name string) string { return "health-probe/" + namespace + "/" + name }

// Probe probes one proxy between rounds. It requests no replacement, because only a round sees
// enough proxies to apply the breaker.
func Probe(ctx workflow.Context, in healthact.ProbeInput) (healthact.BatchReport, error) {
	var report healthact.BatchReport
	actCtx := activities.WithBackground(ctx, "probe the proxy", batchAttemptTimeout, batchTotalTimeout)
	if err := workflow.ExecuteActivity(actCtx, acts.ProbeProxy, in).Get(ctx, &report); err != nil {
		return report, err
	}
	options := workflow.TimerOptions{Summary: "stay open, so that further requests start no new probe"}
	return report, workflow.NewTimerWithOptions(ctx, probeCooldown, options).Get(ctx, nil)
}
