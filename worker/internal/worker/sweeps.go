package worker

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
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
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
func (p *process) sweepActivities(instances *instance.Activities) []any {
	metrics := gc.NewSweepMetrics(p.registry)
	return []any{
		&gc.Activities{
			Instances: instances, Names: p.providers.Names, Owners: fleetadapter.Ownership{Client: p.fleet}, Metrics: metrics,
		},
		&adoption.Activities{Instances: instances, Fleet: fleetadapter.Adoption{Client: p.fleet}},
		p.healthActivities(instances),
		&members.Activities{
			Instances: instances, Fleet: fleet.MembersOf(p.fleet), WaitSlots: max(1, p.capacity().activities/poolWatchShare),
		},
		&openproxy.Activities{
			Fleet: fleetadapter.Health{Client: p.fleet}, Names: p.providers.Names, TargetOf: p.probeTarget,
			Metrics: openproxy.NewMetrics(p.registry),
		},
		&providercheck.Activities{
			Lookup: p.providers.Lookup, Names: p.providers.Names, TypeOf: p.providerType,
			WorkerTargets: p.firewallCheck().Targets, Metrics: providercheck.NewMetrics(p.registry),
		},
		&drift.Activities{
			Instances: instances, Names: p.providers.Names, Fleet: fleetadapter.Drift{Client: p.fleet}, Metrics: metrics,
			Disruption: p.cfg.Disruption, Recheck: recheckInterval(p.cfg.SteadyPoll),
		},
		&feedback.Activities{
			Fleet: fleetadapter.Feedback{Client: p.fleet}, Metrics: feedback.NewMetrics(p.registry),
			Disruption: p.cfg.Disruption,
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

func (p *process) providerType(name string) string {
	for _, info := range p.providers.Status().Providers {
		if info.Name == name {
			return info.Type
		}
	}
	return ""
}
