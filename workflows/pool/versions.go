package pool

import (
	"slices"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// A run keeps the version it started with until it continues as new.
const (
	changeID     = "round"
	versionFirst = 1
	// Each plan is recorded, so the planner's decisions are no longer part of the version. Pools have
	// minReady, maxBans, standby and tls, and carry on without Visibility.
	versionRecorded = 2
	versionNewest   = versionRecorded
)

// requestUpgrade requests continue-as-new, and reports true, if a newer worker has taken over a
// version 1 run. That run does not plan again, so version 1 decides nothing except in a replay.
func (e *entity) requestUpgrade(ctx workflow.Context) bool {
	if e.version >= versionRecorded || !e.upgrade.Applies(ctx, "upgrade") {
		return false
	}
	e.renew = true
	return true
}

// visibleSpec returns an applied spec as this run must see it. A worker of version 1 drops the fields
// that it does not know, and so must the replay of its history.
func (e *entity) visibleSpec(ctx workflow.Context, spec v1.PoolSpec) v1.PoolSpec {
	if e.version >= versionRecorded || e.requestUpgrade(ctx) {
		return spec
	}
	return firstVersionSpec(spec)
}

// setVersion adapts the state to the run's version, for the replay of a run that a worker of version
// 1 took over at continue-as-new.
func (e *entity) setVersion(v workflow.Version) {
	e.version = v
	if v < versionRecorded {
		s := &e.state
		s.Spec, s.Status.StrandedReplicas, s.ListingDown = firstVersionSpec(s.Spec), 0, false
		s.Status.BanningSite = ""
	}
}

func firstVersionSpec(spec v1.PoolSpec) v1.PoolSpec {
	spec.Rollout.MinReady = ""
	spec.Template.Spec.TLS = nil
	spec.Spread = slices.Clone(spec.Spread)
	spec.Rotation.MaxBans = 0
	for i := range spec.Spread {
		spec.Spread[i].Standby = false
	}
	return spec
}
