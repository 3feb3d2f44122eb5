package fleetsweeps

import (
	"time"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// speedup compresses an hour of production into two minutes.
const speedup = 30

const (
	gcInterval     = gc.Interval / speedup     // 20 s
	driftInterval  = drift.Interval / speedup  // 4 s
	healthInterval = health.Interval / speedup // 2 s
	minAge         = ownership.MinAge / speedup
	// replaceAfter is how long a proxy may stay unhealthy.
	replaceAfter = 6 * time.Minute / speedup

	// jitterDivisor gives a schedule's maximum jitter as a fraction of its interval.
	jitterDivisor = 10
	// unscaledDelay allows for delays that speedup cannot shorten: the workflow's fixed pause
	// before it trusts a NotFound, and the real cost of schedules, signals and probes.
	unscaledDelay = 5 * time.Second
)

// limits are the times expected on an idle machine. Exceeding them does not fail a run.
type limits struct{ Drift, Health, Orphan time.Duration }

// expectedLimits allows one interval plus jitter. Drift adds 30 scaled seconds for the proxy's
// own poll, and health adds the pauses between probe attempts. An orphan should be deleted
// within two intervals of reaching minAge.
func expectedLimits() limits {
	t := thresholds()
	pauses := (time.Duration(t.Fall-1) * t.Pause).Round(second / 10)
	return limits{
		Drift:  driftInterval + driftInterval/jitterDivisor + 30*time.Second/speedup + unscaledDelay,
		Health: healthInterval + healthInterval/jitterDivisor + pauses + unscaledDelay,
		Orphan: minAge + 2*gcInterval,
	}
}

func thresholds() probe.Thresholds {
	t := probe.DefaultThresholds()
	t.Pause /= speedup
	return t
}

// fastSchedules returns the production schedules with shortened intervals.
func fastSchedules() []schedules.Schedule {
	all := []schedules.Schedule{
		schedules.OrphanGC(), schedules.DriftSweep(), schedules.HealthRound(), schedules.ProviderCheck(),
	}
	every := map[string]time.Duration{
		gc.Schedule: gcInterval, drift.Schedule: driftInterval, health.Schedule: healthInterval,
		providercheck.Schedule: max(time.Second, providercheck.Interval/speedup),
	}
	for i := range all {
		all[i].Every = every[all[i].ID]
	}
	all[0].Input = gc.Input{MinAge: minAge}
	return all
}

// timing returns the production timing, shortened. The steady poll stays at a real hour, so only
// sweeps can detect drift.
func timing() proxy.Timing {
	t := proxy.DefaultTiming().WithSteadyPoll(time.Hour)
	t.Busy = proxy.PollSchedule{Poll: time.Second, Max: time.Second, Lease: 10 * time.Second}
	t.Retry = proxy.PollSchedule{Poll: time.Second, Max: 4 * time.Second, Lease: time.Minute}
	t.Quota = proxy.PollSchedule{Poll: 10 * time.Second, Max: 10 * time.Second, Lease: time.Minute}
	// Calls must time out within the outage, as they do in production.
	t.Create = activities.Limits{Attempt: t.Create.Attempt / speedup, Total: t.Create.Total / speedup}
	t.Call = activities.Limits{Attempt: 3 * time.Second, Total: t.Call.Total / speedup}
	t.Watch = activities.Limits{Attempt: t.Watch.Attempt / speedup, Total: t.Watch.Total / speedup}
	t.TolerateErrorsFor /= speedup
	return t
}
