// Package cost counts the billable actions and history events of a steady fleet per proxy and day,
// and measures how quickly the fleet detects faults. It runs the production workflows on a real
// Temporal server with an in-memory backend. It also counts the actions of a small fleet under traffic.
package cost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	fullSize, shortSize = 1000, 10

	maxActions, maxEvents = 25, 120 // per proxy-day
	// maxCounter is higher, because the server also counts the work of its schedulers.
	maxCounter = 30

	waitTimeout = 15 * time.Minute
)

// Part returns the benchmark of a steady fleet's cost.
func Part() runner.Part {
	p := runner.Part{
		Name: "cost", Description: "Temporal actions and history events per proxy and day",
		Size: fullSize, ShortSize: shortSize, Runs: 1,
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, _ int) (runner.Samples, error) { return run(ctx, c) }}, nil
		},
		Figures: []runner.Figure{
			{Name: "actions", Unit: perDay, Limit: runner.AtMost(maxActions)},
			// Baseline: the actions as billed.
			{Name: "actions, the server's counter", Unit: perDay, Limit: runner.AtMost(maxCounter)},
			{Name: "events", Unit: perDay, Limit: runner.AtMost(maxEvents)},
		},
	}
	for _, name := range sources() {
		p.Figures = append(p.Figures, runner.Figure{Name: "actions: " + name, Unit: perDay})
	}
	return p
}

const perDay = "per proxy-day"

// Cost sources other than schedules.
const (
	sourceWatch  = "watch"
	sourceNewRun = "new run"
)

// sources lists the cost sources.
func sources() (names []string) {
	for _, s := range fleetSchedules() {
		names = append(names, s.ID)
	}
	return append(names, sourceNewRun, sourceWatch)
}

// fleetSchedules returns the schedules that every fleet runs.
func fleetSchedules() []schedules.Schedule {
	return []schedules.Schedule{
		schedules.OrphanGC(), schedules.DriftSweep(), schedules.ProviderCheck(), schedules.HealthRound(),
	}
}

// fixture is a running fleet with a replaceable worker.
type fixture struct {
	*livefleet.Fleet

	size    int
	pace    pace
	backend *fake.Provider
	network *network
	meter   *meter
	stop    func()
}

// withFixture calls measure with a fleet whose proxies are all running and healthy.
func withFixture(ctx context.Context, size int, p pace, measure func(*fixture) error) (err error) {
	fx := &fixture{
		size: size, pace: p, stop: func() {},
		backend: fake.New(livefleet.Provider, fake.WithInstallation(livefleet.Installation)),
	}
	defer func() { err = errors.Join(err, fx.close()) }()
	if err := fx.start(ctx); err != nil {
		return err
	}
	return measure(fx)
}

func (fx *fixture) start(ctx context.Context) (err error) {
	if fx.network, err = newNetwork(ctx); err != nil {
		return err
	}
	if fx.Fleet, fx.meter, err = startMeteredServer(ctx); err != nil {
		return err
	}
	if err := fx.restartWorker(ctx, livefleet.ProductionTiming()); err != nil {
		return err
	}
	if err := fx.put(ctx); err != nil {
		return err
	}
	if err := fx.Await(ctx, fx.size, v1.PhaseRunning); err != nil {
		return err
	}
	return fx.probe(ctx)
}

// put creates the proxies. The FirstHealthy deadline is a day, because its
// expiry causes an extra poll that is not part of the steady state.
func (fx *fixture) put(ctx context.Context) error {
	spec := v1.ProxySpec{
		Provider: livefleet.Provider, Port: proxyPort, Deadlines: v1.Deadlines{FirstHealthy: v1.Duration(day.String())},
	}
	return fx.Put(ctx, 0, fx.size, spec)
}

const proxyPort = 3128 // never dialled; network redirects every connection

// restartWorker replaces the worker with one that uses t.
func (fx *fixture) restartWorker(ctx context.Context, t proxy.Timing) (err error) {
	fx.stop()
	fx.stop, err = livefleet.StartWorker(ctx, fx.Temporal, livefleet.Options{
		Backends: map[string]providers.Provider{livefleet.Provider: fx.backend}, Timing: t, Health: fx.network.health(),
	})
	return err
}

// probe runs one health round, which every proxy has to pass.
func (fx *fixture) probe(ctx context.Context) error {
	var r health.Result
	if err := fx.RunSweep(ctx, schedules.HealthRound(), health.Input{}, &r); err != nil {
		return err
	}
	if passed := r.Reasons[v1.ReasonHealthy]; passed != fx.size {
		return fmt.Errorf("%d of %d proxies passed a health round: %v", passed, fx.size, r.Reasons)
	}
	return nil
}

func (fx *fixture) close() error {
	fx.stop()
	var errs []error
	if fx.Fleet != nil {
		errs = append(errs, fx.Close())
	}
	if fx.network != nil {
		errs = append(errs, fx.network.farm.Close())
	}
	return errors.Join(errs...)
}

// run counts each cost source in isolation. Proxy workflows are independent, so a sample of them is
// enough. It has a server of its own, so that its shortened polls do not add to the schedules' counts.
func run(ctx context.Context, c runner.Config) (runner.Samples, error) {
	const sampleSize = 50
	var scheduled, proxies []source
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return withFixture(ctx, c.Size, paceOf(c), func(fx *fixture) (err error) {
			scheduled, err = fx.countSchedules(ctx)
			return err
		})
	})
	group.Go(func() error {
		return withFixture(ctx, min(c.Size, sampleSize), paceOf(c), func(fx *fixture) (err error) {
			proxies, err = fx.countProxies(ctx)
			return err
		})
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return samplesOf(append(scheduled, proxies...))
}

func (fx *fixture) countSchedules(ctx context.Context) (measured []source, err error) {
	for _, schedule := range fleetSchedules() {
		item, err := fx.countSchedule(ctx, schedule)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", schedule.ID, err)
		}
		measured = append(measured, item)
	}
	return measured, nil
}

// countProxies counts the sources in the Proxy workflows, and leaves them polling quickly.
func (fx *fixture) countProxies(ctx context.Context) (measured []source, err error) {
	if err := fx.restartWorker(ctx, fx.pace.timing()); err != nil { // applies to the runs started below
		return nil, err
	}
	for _, count := range []func(context.Context) (source, error){fx.countNewRun, fx.countWatch} {
		item, err := count(ctx)
		if err != nil {
			return nil, err
		}
		measured = append(measured, item)
	}
	return measured, nil
}

// samplesOf scales the sources to a proxy-day and sums them.
func samplesOf(measured []source) (runner.Samples, error) {
	var sum counts
	out := runner.Samples{}
	for _, item := range measured {
		c, err := item.perProxyDay()
		if err != nil {
			return nil, err
		}
		sum = sum.plus(c)
		out["actions: "+item.name] = runner.Sample{Value: c.Actions}
	}
	out["actions"] = runner.Sample{Value: sum.Actions}
	out["events"] = runner.Sample{Value: sum.Events}
	out["actions, the server's counter"] = runner.Sample{Value: sum.Counter, Baseline: sum.Actions}
	return out, nil
}
