package main

import (
	"cmp"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/worker/hands"
)

// configuredSchedules returns the worker role's schedules with the configured intervals.
func configuredSchedules(every config.Intervals) []fleet.Schedule {
	gc, drift, check := fleet.OrphanGC(), fleet.DriftSweep(), fleet.ProviderCheck()
	gc.Every = cmp.Or(every.GC, gc.Every)
	drift.Every = cmp.Or(every.Drift, drift.Every)
	check.Every = cmp.Or(every.Check, check.Every)
	return []fleet.Schedule{gc, drift, check, fleet.HealthRound()}
}

// sweepActivities returns the activities of the scheduled, adoption and feedback workflows.
func (p *process) sweepActivities(instances *activities.Instances) []any {
	metrics := activities.NewSweepMetrics(p.registry)
	return []any{
		&activities.Orphans{
			Instances: instances, Names: p.providers.Names, Owners: hands.Owners{Client: p.fleet}, Metrics: metrics,
		},
		&activities.Adoption{Instances: instances, Fleet: hands.Adopters{Client: p.fleet}},
		p.healthActivities(instances),
		&activities.OpenProxies{
			Fleet: hands.Probed{Client: p.fleet}, Names: p.providers.Names, TargetOf: p.probeTarget,
			Metrics: activities.NewOpenProxyMetrics(p.registry),
		},
		&activities.Checks{
			Lookup: p.providers.Lookup, Names: p.providers.Names, Metrics: activities.NewCheckMetrics(p.registry),
		},
		&activities.Drift{
			Instances: instances, Names: p.providers.Names, Fleet: hands.Watched{Client: p.fleet}, Metrics: metrics,
			Disruption: p.cfg.Disruption,
		},
		&activities.Feedback{
			Fleet: hands.Judged{Client: p.fleet}, Metrics: activities.NewFeedbackMetrics(p.registry),
			Disruption: p.cfg.Disruption,
		},
	}
}
