package cost

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/health"
)

const (
	// grace is the detection time allowed in addition to the sweep interval.
	grace = 30 * time.Second
	// Faults of each kind are limited in number and as a share of the proxies.
	maxFaults, faultOneIn = 20, 5
	percentile            = 95
	// shortInterval replaces the interval of every schedule in a short run.
	shortInterval = 3 * time.Second
)

// Detection returns the benchmark of fault detection time with production schedules and timing.
func Detection() runner.Part {
	limitFor := func(interval time.Duration) runner.Limit { return runner.AtMost((interval + grace).Seconds()) }
	return runner.Part{
		Name: "detection", Description: "time to detect a lost instance and a hanging proxy",
		Size: fullSize, ShortSize: shortSize, Runs: 1,
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, _ int) (samples runner.Samples, err error) {
				err = withFixture(ctx, c.Size, paceOf(c), func(fx *fixture) (err error) {
					samples, err = fx.measureDetection(ctx, c.Short)
					return err
				})
				return samples, err
			}}, nil
		},
		Figures: []runner.Figure{
			{Name: "drift, p95", Unit: "s", Limit: limitFor(drift.Interval)},
			{Name: "drift, median", Unit: "s"},
			{Name: "health, p95", Unit: "s", Limit: limitFor(health.Interval)},
			{Name: "health, median", Unit: "s"},
		},
	}
}

// fault describes how to inject and recognise one kind of failure.
type fault struct {
	interval time.Duration // of the sweep that detects it
	from     int           // index of the first affected proxy
	inject   func(v1.Proxy)
	detected func(before, now v1.Proxy) bool
}

// measureDetection injects both kinds of fault concurrently.
func (fx *fixture) measureDetection(ctx context.Context, short bool) (runner.Samples, error) {
	all, intervals := fleetSchedules(), map[string]time.Duration{}
	for i, s := range all {
		if short {
			all[i].Every = shortInterval
		}
		intervals[s.ID] = all[i].Every
	}
	if err := fx.EnsureSchedules(ctx, all...); err != nil {
		return nil, err
	}
	n := min(fx.size/faultOneIn, maxFaults)
	lost := fault{
		interval: intervals[drift.Schedule], inject: func(p v1.Proxy) { fx.backend.Lose(p.Status.ProviderID) },
		detected: func(before, now v1.Proxy) bool { return !now.Status.Since.Equal(before.Status.Since) },
	}
	hangs := fault{
		interval: intervals[health.Schedule], from: n,
		inject:   func(p v1.Proxy) { fx.network.hang(p.Status.IP) },
		detected: func(_, now v1.Proxy) bool { return now.Status.Healthy != nil && !*now.Status.Healthy },
	}
	var driftSeconds, healthSeconds []float64
	group, groupCtx := errgroup.WithContext(ctx)
	group.Go(func() (err error) { driftSeconds, err = fx.injectAll(groupCtx, lost, n); return err })
	group.Go(func() (err error) { healthSeconds, err = fx.injectAll(groupCtx, hangs, n); return err })
	err := group.Wait()
	return runner.Samples{
		"drift, p95":     {Value: runner.Percentile(driftSeconds, percentile), Baseline: lost.interval.Seconds()},
		"drift, median":  {Value: runner.Median(driftSeconds), Baseline: lost.interval.Seconds()},
		"health, p95":    {Value: runner.Percentile(healthSeconds, percentile), Baseline: hangs.interval.Seconds()},
		"health, median": {Value: runner.Median(healthSeconds), Baseline: hangs.interval.Seconds()},
	}, err
}

// injectAll injects a fault into n proxies and returns the detection times.
func (fx *fixture) injectAll(ctx context.Context, f fault, n int) (seconds []float64, err error) {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for i := range n {
		group.Go(func() error {
			// Spreading the faults over one interval gives each a different phase relative to the sweep.
			if err := sleep.For(ctx, f.interval*time.Duration(i)/time.Duration(n)); err != nil {
				return err
			}
			elapsed, err := fx.injectAndWait(ctx, f, livefleet.Name(f.from+i))
			mu.Lock()
			defer mu.Unlock()
			seconds = append(seconds, elapsed.Seconds())
			return err
		})
	}
	return seconds, group.Wait()
}

// injectAndWait injects a fault into one proxy and returns the detection time.
func (fx *fixture) injectAndWait(ctx context.Context, f fault, name string) (time.Duration, error) {
	before, err := fx.Get(ctx, livefleet.Namespace, name)
	if err != nil {
		return 0, err
	}
	if f.detected(before, before) || before.Status.Phase != v1.PhaseRunning {
		return 0, fmt.Errorf("%s is already failing: %+v", name, before.Status)
	}
	f.inject(before)
	start := time.Now()
	err = waitFor(ctx, func(ctx context.Context) (bool, error) {
		now, err := fx.Get(ctx, livefleet.Namespace, name)
		return err == nil && f.detected(before, now), err
	})
	if err != nil {
		err = errors.Join(fmt.Errorf("%s: the fault injected at %s was not detected", name, start), err)
	}
	return time.Since(start), err
}
