package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Names of the workflow's duration metrics and their label. The worker exports them as
// histograms.
const (
	TimeToRunning = "egressfleet_proxy_time_to_running_seconds"
	TimeToGone    = "egressfleet_proxy_time_to_gone_seconds"
	LabelProvider = "provider"
)

func (e *entity) recordDuration(ctx workflow.Context, metric string, elapsed time.Duration) {
	tags := map[string]string{LabelProvider: e.state.Spec.Provider}
	workflow.GetMetricsHandler(ctx).WithTags(tags).Timer(metric).Record(elapsed)
}

// trackProvisioning tracks the wait for an instance across a phase change, and returns its
// length once the instance runs. Adopted instances, and those that kept running while Blocked,
// are not measured.
func (s *State) trackProvisioning(now time.Time, from, to v1.Phase) (elapsed time.Duration, ok bool) {
	switch to {
	case v1.PhaseRunning:
		elapsed, ok = now.Sub(s.NotRunningSince), !s.NotRunningSince.IsZero()
		s.NotRunningSince = time.Time{}
	case v1.PhasePending, v1.PhaseProvisioning, v1.PhaseReplacing:
		hadInstance := from == v1.PhaseRunning || from == v1.PhaseBlocked || from == v1.PhaseReplacing
		if s.NotRunningSince.IsZero() && hadInstance {
			s.NotRunningSince = now
		}
	case v1.PhaseBlocked, v1.PhaseDeleting:
	}
	return elapsed, ok
}

// recordTimeToGone measures a completed deletion. It skips proxies that never reached a backend,
// so that unknown provider names do not become label values.
func (e *entity) recordTimeToGone(ctx workflow.Context) {
	s := e.state
	if created := s.Seen || !s.CreateReturnedAt.IsZero(); created && s.Deleting && s.SkipCleanup == "" {
		e.recordDuration(ctx, TimeToGone, workflow.Now(ctx).Sub(s.AttemptStartedAt))
	}
}
