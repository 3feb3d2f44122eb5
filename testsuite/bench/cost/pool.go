package cost

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/pool"
)

// CountPool returns the daily actions of a settled Pool, without those of its members. They include its
// reaction to the sweeps, as if all of them ran as often as the health round. The fleet must have
// production timing, no schedules and no other proxies. metricsPort is that of its server.
//
// A full count covers two whole long polls. A short one covers the rest of the current one, and so is too high.
func CountPool(ctx context.Context, f *livefleet.Fleet, metricsPort int, p v1.Pool, short bool) (float64, error) {
	fx := &fixture{Fleet: f, meter: &meter{temporal: f.Temporal, port: metricsPort}}
	skipped, counted := 1.0, 2.0
	if short {
		skipped, counted = 0, 1
	}
	beforeSweeps, err := fx.historyActions(ctx, p)
	if err != nil {
		return 0, err
	}
	for _, schedule := range fleetSchedules() {
		if err := fx.RunSweep(ctx, schedule, struct{}{}, nil); err != nil {
			return 0, fmt.Errorf("%s: %w", schedule.ID, err)
		}
	}
	// No member polls this soon, so every action is the Pool's.
	before, err := fx.waitForRetries(ctx, skipped)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	afterSweeps, err := fx.historyActions(ctx, p)
	if err != nil {
		return 0, err
	}
	after, err := fx.waitForRetries(ctx, counted)
	polls := (totalActions(after) - totalActions(before)) * cyclesPerDay(time.Since(start))
	return polls + (afterSweeps-beforeSweeps)*cyclesPerDay(health.Interval), err
}

// historyActions counts the actions in all runs of a Pool. Its UID is the ID of its first run.
func (fx *fixture) historyActions(ctx context.Context, p v1.Pool) (n float64, err error) {
	runs, err := livefleet.Runs(ctx, fx.Temporal, pool.WorkflowID(p.Metadata.Namespace, p.Metadata.Name), p.Metadata.UID)
	for _, events := range runs {
		n += actionsOf(events, false)
	}
	return n, err
}

// waitForRetries waits for n more activity retries, and returns the server's counter.
func (fx *fixture) waitForRetries(ctx context.Context, n float64) (map[string]float64, error) {
	counter, err := fx.meter.actions(ctx)
	if err != nil {
		return nil, err
	}
	want := counter[actionRetry] + n
	err = waitFor(ctx, func(ctx context.Context) (_ bool, err error) {
		counter, err = fx.meter.actions(ctx)
		return counter[actionRetry] >= want, err
	})
	return counter, err
}
