package fleetsweeps

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/worker/hands"
)

// sweepActivities returns the activities behind the schedules, with fault injection and recording.
func (s *suite) sweepActivities(instances *activities.Instances) []any {
	registry := prometheus.NewRegistry()
	metrics := activities.NewSweepMetrics(registry)
	names := func() []string { return []string{providerName} }
	orphans := &activities.Orphans{
		Instances: instances, Names: names, Metrics: metrics,
		Owners: faultyOwners{hands.Owners{Client: s.Fleet}, &s.visibility},
	}
	drifts := &activities.Drift{
		Instances: instances, Names: names, Metrics: metrics,
		Fleet: faultyDriftFleet{hands.Watched{Client: s.Fleet}, &s.visibility},
	}
	probes := &activities.Health{
		Instances: instances, Metrics: activities.NewHealthMetrics(registry),
		Fleet:    faultyHealthFleet{hands.Probed{Client: s.Fleet}, &s.visibility},
		Prober:   &probe.Prober{Thresholds: thresholds()},
		TargetOf: func(string) probe.Target { return s.probeTarget.target() },
	}
	return []any{
		&recordingGC{orphans, &s.recorder, &s.visibility},
		&recordingDrift{drifts, &s.recorder},
		&recordingHealth{probes, &s.recorder, &s.probeMu},
		&activities.Checks{Lookup: instances.Lookup, Names: names, Metrics: activities.NewCheckMetrics(registry)},
	}
}
