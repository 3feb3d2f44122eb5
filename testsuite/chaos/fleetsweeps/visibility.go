package fleetsweeps

import (
	"context"
	"maps"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
)

// visibilityFaults makes Visibility lag or appear empty without returning an error.
type visibilityFaults struct {
	hidden    atomic.Pointer[map[string]bool] // UIDs that GC does not see
	noOwners  atomic.Bool                     // GC sees no proxies
	noRunning atomic.Bool                     // drift sweeps and health rounds see no proxies
}

// faultyOwners is the production adapter for GC, with Visibility faults.
type faultyOwners struct {
	fleetadapter.Ownership
	faults *visibilityFaults
}

func (f faultyOwners) OpenUIDs(ctx context.Context) (map[string]bool, error) {
	if f.faults.noOwners.Load() {
		return map[string]bool{}, nil
	}
	uids, err := f.Ownership.OpenUIDs(ctx)
	if hidden := f.faults.hidden.Load(); hidden != nil {
		maps.DeleteFunc(uids, func(uid string, _ bool) bool { return (*hidden)[uid] })
	}
	return uids, err
}

// faultyDriftFleet is the production adapter for drift sweeps, with Visibility faults.
type faultyDriftFleet struct {
	fleetadapter.Drift
	faults *visibilityFaults
}

func (f faultyDriftFleet) Expected(ctx context.Context, provider string) ([]drift.Expected, error) {
	if f.faults.noRunning.Load() {
		return nil, nil
	}
	return f.Drift.Expected(ctx, provider)
}

// faultyHealthFleet is the production adapter for health rounds, with Visibility faults.
type faultyHealthFleet struct {
	fleetadapter.Health
	faults *visibilityFaults
}

func (f faultyHealthFleet) Pages(ctx context.Context, size int) ([][]byte, error) {
	if f.faults.noRunning.Load() {
		return nil, nil
	}
	return f.Health.Pages(ctx, size)
}
