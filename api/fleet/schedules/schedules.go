// Package schedules defines the fleet's periodic workflows, manages their Temporal schedules
// and reads their results.
package schedules

import (
	"time"

	"github.com/egressfleet/egressfleet/workflows/adoption"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// Schedule describes a periodic workflow.
type Schedule struct {
	ID       string // also the prefix of its workflow IDs
	Workflow string // workflow type
	Every    time.Duration
	Summary  string
	Within   time.Duration // execution timeout of one run
	// Input is the optional workflow argument. A change to Input alone does not update an
	// existing schedule.
	Input any
}

// OrphanGC returns the schedule that deletes orphaned instances.
func OrphanGC() Schedule {
	return Schedule{
		ID: gc.Schedule, Workflow: gc.WorkflowType, Every: gc.Interval, Within: gc.Within,
		Summary: "delete orphaned instances",
	}
}

// DriftSweep returns the schedule that detects drift.
func DriftSweep() Schedule {
	return Schedule{
		ID: drift.Schedule, Workflow: drift.WorkflowType, Every: drift.Interval, Within: drift.Within,
		Summary: "detect drift between proxies and their instances",
	}
}

// ProviderCheck returns the schedule that checks each provider's backend.
func ProviderCheck() Schedule {
	return Schedule{
		ID: providercheck.Schedule, Workflow: providercheck.WorkflowType, Every: providercheck.Interval,
		Within: providercheck.Within, Summary: "check that each provider's backend is usable",
	}
}

// HealthRound returns the schedule that probes every serving proxy.
func HealthRound() Schedule {
	return Schedule{
		ID: health.Schedule, Workflow: health.WorkflowType, Every: health.Interval, Within: health.Within,
		Summary: "probe every running proxy",
	}
}

// OpenProxyCheck returns the schedule that probes every proxy as an unauthorised client. The
// worker that runs the second prober creates it.
func OpenProxyCheck() Schedule {
	return Schedule{
		ID: openproxy.Schedule, Workflow: openproxy.WorkflowType, Every: openproxy.Interval, Within: openproxy.Within,
		Summary: "check that proxies refuse unauthorised clients",
	}
}

// Adoption describes the workflow that recreates proxies from their instances. It is never
// scheduled, because only an operator can know that Temporal's database was lost.
func Adoption() Schedule {
	return Schedule{
		ID: adoption.WorkflowID, Workflow: adoption.WorkflowType, Within: adoption.Within,
		Summary: "adopt instances that have no proxy",
	}
}
