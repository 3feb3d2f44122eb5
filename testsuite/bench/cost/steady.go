package cost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/workflowservice/v1"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// pace sets how fast and how long the sources are counted. Its intervals are shortened, which does
// not affect the counts as long as runs do not overlap.
type pace struct {
	schedule, healthRound, poll time.Duration
	runs                        int64 // counted per schedule
	leases                      int   // of the watch, counted per proxy
}

func paceOf(c runner.Config) pace {
	if c.Short {
		return pace{schedule: time.Second, healthRound: time.Second, poll: time.Second, runs: 2, leases: 1}
	}
	return pace{schedule: 2 * time.Second, healthRound: 6 * time.Second, poll: 4 * time.Second, runs: 10, leases: 2}
}

func (p pace) interval(s schedules.Schedule) time.Duration {
	if s.ID == health.Schedule {
		return p.healthRound
	}
	return p.schedule
}

// timing shortens the steady poll and keeps the number of polls per lease.
func (p pace) timing() proxy.Timing {
	t := livefleet.ProductionTiming()
	pollsPerLease := t.Steady.Lease / t.Steady.Poll
	t.Steady = proxy.PollSchedule{Poll: p.poll, Max: p.poll, Lease: pollsPerLease * p.poll}
	return t
}

// countSchedule counts several runs of one schedule while no other is active.
func (fx *fixture) countSchedule(ctx context.Context, schedule schedules.Schedule) (source, error) {
	production := schedule.Every
	schedule.Every = fx.pace.interval(schedule)
	before, err := fx.meter.readStable(ctx)
	if err != nil {
		return source{}, err
	}
	if err := fx.EnsureSchedules(ctx, schedule); err != nil {
		return source{}, err
	}
	countRuns := func(ctx context.Context, status string) (int64, error) {
		n, err := fx.Temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
			Query: fmt.Sprintf("WorkflowId STARTS_WITH '%s-' AND ExecutionStatus %s", schedule.ID, status),
		})
		return n.GetCount(), err
	}
	err = waitFor(ctx, func(ctx context.Context) (bool, error) {
		n, err := countRuns(ctx, "= 'Completed'")
		return n >= fx.pace.runs, err
	})
	err = errors.Join(err, fx.PauseSchedule(ctx, schedule.ID, "counted"))
	if err != nil {
		return source{}, err
	}
	after, err := fx.meter.readStable(ctx)
	if err != nil {
		return source{}, err
	}
	total, err := countRuns(ctx, "IN ('Completed', 'Running', 'Failed', 'TimedOut', 'Terminated', 'Canceled')")
	if err != nil {
		return source{}, err
	}
	completed, err := countRuns(ctx, "= 'Completed'")
	counted := after.since(before)
	if n := counted.counter[actionSignal]; err == nil && (n > 0 || completed != total) {
		err = fmt.Errorf("the fleet is not steady: %v signals, and %d of %d runs completed", n, completed, total)
	}
	return source{
		name: schedule.ID, proxies: fx.size, counted: counted.counts, cycles: float64(completed),
		perDay: cyclesPerDay(production),
	}, err
}

// countNewRun counts one continue-as-new per proxy. It excludes the signal that triggers it,
// because production continues as new by age.
func (fx *fixture) countNewRun(ctx context.Context) (source, error) {
	before, err := fx.meter.readStable(ctx)
	if err != nil {
		return source{}, err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	for n := range fx.size {
		group.Go(func() error {
			p := v1.Proxy{Metadata: v1.Metadata{Namespace: livefleet.Namespace, Name: livefleet.Name(n)}}
			return fx.Hint(groupCtx, p, proxy.Hint{Renew: true})
		})
	}
	if err := group.Wait(); err != nil {
		return source{}, err
	}
	// Each new run begins with one watch.
	err = fx.waitForWatches(ctx, before, fx.size)
	if err != nil {
		return source{}, err
	}
	after, err := fx.meter.read(ctx)
	counted := after.since(before)
	counted.Actions -= counted.counter[actionSignal] + counted.counter[actionRetry] // retries belong to sourceWatch
	counted.Counter -= counted.counter[actionSignal] + counted.counter[actionRetry]
	return source{
		name: sourceNewRun, proxies: fx.size, counted: counted.counts, cycles: float64(fx.size),
		perDay: float64(fx.size) * cyclesPerDay(proxy.MaxRunAge),
	}, err
}

// countWatch counts every proxy's polls and lease renewals over several leases.
func (fx *fixture) countWatch(ctx context.Context) (source, error) {
	before, err := fx.meter.read(ctx)
	if err != nil {
		return source{}, err
	}
	// Each lease renewal schedules one activity.
	err = fx.waitForWatches(ctx, before, fx.pace.leases*fx.size)
	if err != nil {
		return source{}, err
	}
	after, err := fx.meter.read(ctx)
	counted := after.since(before)
	return source{
		name: sourceWatch, proxies: fx.size, counted: counted.counts, cycles: counted.counter[actionRetry],
		perDay: float64(fx.size) * cyclesPerDay(livefleet.ProductionTiming().Steady.Poll),
	}, err
}

// waitForWatches waits until the given number of activities were scheduled since before.
func (fx *fixture) waitForWatches(ctx context.Context, before reading, watches int) error {
	return waitFor(ctx, func(ctx context.Context) (bool, error) {
		now, err := fx.meter.actions(ctx)
		return now[actionActivity]-before.counter[actionActivity] >= float64(watches), err
	})
}

// waitFor polls cond until it returns true or an error.
func waitFor(ctx context.Context, cond func(context.Context) (bool, error)) error {
	const interval = 500 * time.Millisecond
	return poll.Until(ctx, waitTimeout, interval, func(ctx context.Context) error {
		done, err := cond(ctx)
		if err == nil && !done {
			return errors.New("the condition is false")
		}
		return poll.Abort(err)
	})
}
