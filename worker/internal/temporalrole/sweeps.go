package temporalrole

import (
	"cmp"
	"time"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/config"
)

// poolWatchShare lets the long polls of Pools occupy a quarter of the activity slots.
const poolWatchShare = 4

// configuredSchedules returns the worker role's schedules with the configured intervals.
func configuredSchedules(every config.Intervals) []schedules.Schedule {
	gc, drift, check := schedules.OrphanGC(), schedules.DriftSweep(), schedules.ProviderCheck()
	gc.Every = cmp.Or(every.GC, gc.Every)
	drift.Every = cmp.Or(every.Drift, drift.Every)
	check.Every = cmp.Or(every.Check, check.Every)
	return []schedules.Schedule{gc, drift, check, schedules.HealthRound()}
}

// sweepActivities returns the activities of the scheduled, adoption, feedback and Pool workflows.
func (r *Role) sweepActivities(instances *instance.Activities) []any {
	metrics := gc.NewSweepMetrics(r.Metrics)
	return []any{
		&gc.Activities{
			Instances: instances, Names: r.Providers.Names, Owners: fleetadapter.Ownership{Client: r.fleet}, Metrics: metrics,
			MayHaveSecondCopy: r.Problems.MayHaveSecondCopy,
		},
		&adoption.Activities{Instances: instances, Fleet: fleetadapter.Adoption{Client: r.fleet}},
		r.healthActivities(instances),
		&members.Activities{
			Instances: instances, Fleet: fleet.MembersOf(r.fleet), WaitSlots: max(1, r.capacity.Activities/poolWatchShare),
		},
		&openproxy.Activities{
			Fleet: fleetadapter.Health{Client: r.fleet}, Names: r.Providers.Names, TargetOf: r.probeTarget,
			Metrics: openproxy.NewMetrics(r.Metrics),
		},
		&providercheck.Activities{
			Lookup: r.Providers.Lookup, Names: r.Providers.Names, TypeOf: r.Providers.TypeOf,
			PlacesOf:      r.Providers.PlacesOf,
			WorkerTargets: r.firewallCheck().Targets, Checked: r.Upkeep.releaser.checked,
			Metrics: providercheck.NewMetrics(r.Metrics),
		},
		&drift.Activities{
			Instances: instances, Names: r.Providers.Names, Fleet: fleetadapter.Drift{Client: r.fleet}, Metrics: metrics,
			Disruption: r.cfg.Disruption, Recheck: recheckInterval(r.cfg.SteadyPoll),
			Owners: fleetadapter.Ownership{Client: r.fleet},
		},
		&feedback.Activities{
			Fleet: fleetadapter.Feedback{Client: r.fleet}, Metrics: feedback.NewMetrics(r.Metrics),
			Disruption: r.cfg.Disruption,
		},
	}
}

// recheckInterval returns drift.Activities.Recheck, which proxies that poll often enough do not need.
func recheckInterval(steadyPoll time.Duration) time.Duration {
	if steadyPoll <= config.MaxUnchecked {
		return 0
	}
	return config.MaxUnchecked
}
