package fleetsweeps

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
)

// sweepActivities returns the activities behind the schedules, with fault injection and recording.
func (s *suite) sweepActivities(instances *instance.Activities) []any {
	registry := prometheus.NewRegistry()
	metrics := gc.NewSweepMetrics(registry)
	names := func() []string { return []string{providerName} }
	orphans := &gc.Activities{
		Instances: instances, Names: names, Metrics: metrics,
		Owners: faultyOwners{fleetadapter.Ownership{Client: s.Fleet}, &s.visibility},
	}
	drifts := &drift.Activities{
		Instances: instances, Names: names, Metrics: metrics,
		Fleet: faultyDriftFleet{fleetadapter.Drift{Client: s.Fleet}, &s.visibility},
	}
	probes := &health.Activities{
		Instances: instances, Metrics: health.NewMetrics(registry),
		Fleet:    faultyHealthFleet{fleetadapter.Health{Client: s.Fleet}, &s.visibility},
		Prober:   &probe.Prober{Thresholds: thresholds()},
		TargetOf: func(string) probe.Target { return s.probeTarget.target() },
	}
	return []any{
		&recordingGC{orphans, &s.recorder, &s.visibility},
		&recordingDrift{drifts, &s.recorder},
		&recordingHealth{probes, &s.recorder, &s.probeMu},
		&providercheck.Activities{Lookup: instances.Lookup, Names: names, Metrics: providercheck.NewMetrics(registry)},
	}
}
