package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/health"
)

var prober *health.Activities // nil: only its method names are used

// gateOnProbe keeps a new instance out of discovery until it passes a probe, because a
// VM runs long before cloud-init has installed the proxy. After deadlines.firstHealthy
// the latest verdict stands, so that an outage of the probe target cannot withhold
// instances forever. A member keeps waiting, because its Pool has older ones to serve meanwhile.
func (s *State) gateOnProbe(o observation) {
	check := s.Spec.HealthCheck
	if !s.HasRun {
		canProbe := o.HasProbeTarget || check.Target != "" || s.isMember()
		s.Status.AwaitingProbe = !check.Disabled && !s.EverHealthy && canProbe
		return
	}
	probed := s.Status.Healthy != nil || s.Undecided
	late := !s.RunningSince.IsZero() && o.At.Sub(s.RunningSince) >= s.Spec.Deadlines.FirstHealthy.Or(defaultFirstHealthy)
	if probed && late && !s.isMember() {
		s.Status.AwaitingProbe = false
	}
}

// startFirstProbe probes for at most Timing.Busy.Lease, after which the next round checks
// that the instance still exists.
func (e *entity) startFirstProbe(ctx workflow.Context) workflow.Future {
	timeout := e.timing.Busy.Lease
	if deadline := e.untilDeadline(workflow.Now(ctx)); deadline > 0 {
		timeout = min(timeout, deadline)
	}
	ctx = activities.WithWatch(ctx, activities.Call{
		Limits: e.timing.watchLimits(e.timing.Busy), Summary: "probe the new instance", Attempts: e.timing.MaxWatchAttempts,
	})
	p := e.proxy()
	// Keep the history small.
	p.Status.Conditions = nil
	p.Metadata.Labels = nil
	return workflow.ExecuteActivity(ctx, prober.AwaitFirstProbe, health.FirstProbeInput{Proxy: p, Timeout: timeout})
}

// takeFirstProbe applies the verdict of a finished first probe. If the activity failed,
// the next round starts another.
func (e *entity) takeFirstProbe(ctx workflow.Context, f workflow.Future) {
	var r health.Report
	if f.Get(ctx, &r) == nil {
		e.onHealth(HealthReport{
			Healthy: r.Healthy, Undecided: r.Undecided, Reason: r.Reason, Message: r.Message, EgressIP: r.EgressIP,
			Initial: true, PortOpen: r.PortOpen,
		})
	}
}

// firstProbeDone reports whether w waited for a first probe that is no longer needed.
func (e *entity) firstProbeDone(w wait) bool {
	return w.kind == kindFirstProbe && !e.state.Status.AwaitingProbe
}
