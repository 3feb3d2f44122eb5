package health

import (
	"context"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The delay between first probes grows by firstProbeStep up to firstProbeMaxDelay.
const (
	firstProbeStep     = 500 * time.Millisecond
	firstProbeMaxDelay = 5 * time.Second
)

// FirstProbeInput is the input of AwaitFirstProbe.
type FirstProbeInput struct {
	Proxy v1.Proxy `json:"proxy"`
	// Timeout is how long to wait for a pass before returning the latest verdict.
	Timeout time.Duration `json:"timeout"`
}

// AwaitFirstProbe probes a new instance until it passes, responds while no target is up, turns out to
// have no target or the timeout expires. Like AwaitChange it polls by activity retry, which writes no history.
func (a *Activities) AwaitFirstProbe(ctx context.Context, in FirstProbeInput) (Report, error) {
	ctx, stop := invoke.Heartbeat(ctx)
	defer stop()
	job, err := a.job(in.Proxy)
	job.Before = probe.HealthUnknown // one pass is enough, even if a round failed it while it booted
	job.PingWithoutTarget = false    // see checkPort
	res := withSetupError(a.Prober.Batch(ctx, []probe.Job{job}, nil)[0], err)
	report, _ := reportFor(in.Proxy, res, time.Now())
	if report.Reason == v1.ReasonNoTarget && in.Proxy.Metadata.Pool != "" {
		report = a.checkPort(ctx, job.Proxy, report)
	}
	if report.Healthy || report.Reason == v1.ReasonNoTarget || invoke.Elapsed(ctx) >= in.Timeout {
		return report, nil
	}
	attempt := time.Duration(activity.GetInfo(ctx).Attempt)
	delay := min(attempt*firstProbeStep, firstProbeMaxDelay)
	return Report{}, invoke.RetryAfter(delay, "the new instance has not passed a probe yet ("+report.Reason+")")
}
