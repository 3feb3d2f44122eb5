// Package cost counts the history events, state transitions and billable actions of a steady
// fleet per proxy and day, and measures how quickly the fleet detects faults. It runs the
// production workflows on a real Temporal server with an in-memory backend.
package cost

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	fullSize, shortSize = 1000, 10

	maxActions, maxEvents = 60, 120 // per proxy-day
	minSavingsFactor      = 70      // relative to the naive workflow

	scheduledRuns = 10 // runs counted per schedule
	leases        = 2  // watch leases counted per proxy
	waitTimeout   = 15 * time.Minute
)

// Part returns the benchmark of a steady fleet's cost.
func Part() runner.Part {
	p := runner.Part{
		Name: "cost", Description: "Temporal cost per proxy and day, against a naive polling workflow",
		Size: fullSize, ShortSize: shortSize, Runs: 1, Open: open,
		Figures: []runner.Figure{
			{Name: "actions", Unit: perDay, Limit: runner.AtMost(maxActions)},
			{Name: "events", Unit: perDay, Limit: runner.AtMost(maxEvents)},
			{Name: "transitions", Unit: perDay},
			// The "twin" is the naive workflow. Baseline: the fleet's actions.
			{Name: "actions of the twin", Unit: perDay, Limit: runner.RatioAtLeast(minSavingsFactor)},
			// Baseline: the actions as billed.
			{Name: "actions, the server's counter", Unit: perDay, Limit: runner.AtMost(maxActions)},
		},
	}
	for _, name := range sources() {
		p.Figures = append(p.Figures,
			runner.Figure{Name: "actions: " + name, Unit: perDay}, runner.Figure{Name: "events: " + name, Unit: perDay})
	}
	return p
}

const perDay = "per proxy-day"

// Cost sources other than schedules.
const (
	sourceWatch  = "watch"
	sourceNewRun = "new run"
)

// sources lists the cost sources in the order in which they are counted.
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
	backend *fake.Provider
	network *network
	meter   *meter
	stop    func()
}

func open(ctx context.Context, c runner.Config) (runner.Fixture, error) {
	fx, err := newFixture(ctx, c.Size)
	if err != nil {
		return runner.Fixture{}, err
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, nil
}

// newFixture returns once all proxies are running and healthy.
func newFixture(ctx context.Context, size int) (fx *fixture, err error) {
	fx = &fixture{
		size: size, stop: func() {},
		backend: fake.New(livefleet.Provider, fake.WithInstallation(livefleet.Installation)),
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, fx.close())
		}
	}()
	if fx.network, err = newNetwork(ctx); err != nil {
		return fx, err
	}
	port, err := ports.Take()
	if err != nil {
		return fx, err
	}
	if fx.Fleet, err = livefleet.StartServer(ctx, "--metrics-port", strconv.Itoa(port)); err != nil {
		return fx, err
	}
	fx.meter = &meter{temporal: fx.Temporal, port: port, closedRuns: map[string]counts{}}
	if err := fx.restartWorker(ctx, proxy.DefaultTiming()); err != nil {
		return fx, err
	}
	if err := fx.put(ctx); err != nil {
		return fx, err
	}
	if err := fx.Await(ctx, size, v1.PhaseRunning); err != nil {
		return fx, err
	}
	return fx, fx.probe(ctx)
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

// run counts each cost source and the naive workflow in isolation.
func (fx *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	var measured []source
	for _, schedule := range fleetSchedules() {
		item, err := fx.countSchedule(ctx, schedule)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", schedule.ID, err)
		}
		measured = append(measured, item)
	}
	// Count the baseline before the proxies start polling quickly and add to the counters.
	naive, err := fx.countNaive(ctx)
	if err != nil {
		return nil, err
	}
	proxies, err := fx.countProxies(ctx)
	if err != nil {
		return nil, err
	}
	return samplesOf(append(measured, proxies...), fx.size, naive)
}

// countProxies counts the sources in the Proxy workflows, and leaves them polling quickly.
func (fx *fixture) countProxies(ctx context.Context) (measured []source, err error) {
	if err := fx.restartWorker(ctx, timing(fx.size)); err != nil { // applies to the runs started below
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

// countNaive returns the naive workflow's cost per proxy-day. The workflows are independent, so
// maxNaive of them are enough.
func (fx *fixture) countNaive(ctx context.Context) (counts, error) {
	workflows := min(fx.size, maxNaive)
	item, err := countNaive(ctx, fx.Temporal, fx.meter, workflows)
	if err != nil {
		return counts{}, err
	}
	return item.perProxyDay(workflows)
}

// samplesOf scales the sources to a proxy-day and sums them.
func samplesOf(measured []source, proxies int, baseline counts) (runner.Samples, error) {
	var sum counts
	out := runner.Samples{}
	for _, item := range measured {
		c, err := item.perProxyDay(proxies)
		if err != nil {
			return nil, err
		}
		sum = sum.plus(c)
		out["actions: "+item.name] = runner.Sample{Value: c.Actions}
		out["events: "+item.name] = runner.Sample{Value: c.Events}
	}
	out["actions"] = runner.Sample{Value: sum.Actions, Baseline: baseline.Actions}
	out["events"] = runner.Sample{Value: sum.Events, Baseline: baseline.Events}
	out["transitions"] = runner.Sample{Value: sum.Transitions, Baseline: baseline.Transitions}
	out["actions of the twin"] = runner.Sample{Value: baseline.Actions, Baseline: sum.Actions}
	out["actions, the server's counter"] = runner.Sample{Value: sum.Counter, Baseline: sum.Actions}
	return out, nil
}
