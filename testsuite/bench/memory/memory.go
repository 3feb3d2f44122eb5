// Package memory measures the worker's resident memory and CPU use with a large idle fleet, without and with probes.
package memory

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	fullSize, shortSize = 10_000, 20

	mebibyte     = 1 << 20
	maxRSS       = 128     // MiB: the provider specification's limit, and the Helm chart's default
	heapLimit    = "64MiB" // the GOMEMLIMIT that the worker derives from maxRSS
	maxIdleCores = 0.3

	// The idle time is that in which only schedules run.
	fullIdle, shortIdle = 2 * time.Minute, 5 * time.Second
	// wakes is the number of simulated lease renewals. With 12-hour leases, 10,000 proxies renew
	// about this many in 90 minutes.
	wakes        = 1200
	wakeInterval = 50 * time.Millisecond

	settleTimeout = 15 * time.Minute

	figureRSS     = "peak RSS"
	figureIdleRSS = "peak RSS while idle"
	figureIdleCPU = "idle CPU"
)

// settings shortens the schedules, so that each runs many times in a few minutes.
const settings = `
drift: {interval: 20s}
gc: {interval: 40s}
check: {interval: 20s}
log: {format: json}
`

// setupSettings leave the machine to the creates.
const setupSettings = `
roles: [worker]
drift: {interval: 30m}
gc: {interval: 30m}
log: {level: warn}
`

var spec = v1.ProxySpec{
	Provider: livefleet.CloudProvider, Port: 3128, Placement: v1.Placement{Region: "us-central1"},
	// Each new proxy wakes once to check this deadline. After the default of 15 minutes, those checks would
	// fall into the idle time, at the rate at which the fleet was created.
	Deadlines: v1.Deadlines{FirstHealthy: "6h"},
}

// Part returns the resident memory benchmark. Creating the fleet takes minutes, so it runs once.
func Part() runner.Part {
	return runner.Part{
		Name: "memory", Description: "the worker's peak RSS and CPU use with idle proxies",
		Size: fullSize, ShortSize: shortSize, Runs: 1,
		Open: func(ctx context.Context, c runner.Config) (runner.Fixture, error) {
			fx, err := open(ctx, c, nil)
			if err != nil {
				return runner.Fixture{}, err
			}
			return runner.Fixture{Run: fx.run, Close: fx.close}, nil
		},
		Figures: []runner.Figure{
			{Name: figureRSS, Unit: "MiB", Limit: runner.AtMost(maxRSS), Always: true},
			{Name: figureIdleRSS, Unit: "MiB"},
			{Name: figureIdleCPU, Unit: "cores", Limit: runner.AtMost(maxIdleCores)},
		},
	}
}

// fixture is an existing fleet without a worker.
type fixture struct {
	size  int
	spec  v1.ProxySpec
	idle  time.Duration
	fleet *livefleet.Fleet
	cloud *workerproc.Cloud
	farm  *proxyfarm.Farm // nil without probes
}

// open creates a fleet. It takes over farm, which may be nil.
func open(ctx context.Context, c runner.Config, farm *proxyfarm.Farm) (_ *fixture, err error) {
	fx := &fixture{spec: spec, idle: fullIdle, farm: farm}
	if c.Short {
		fx.idle = shortIdle
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, fx.close())
		}
	}()
	if fx.fleet, err = livefleet.StartServer(ctx); err != nil {
		return nil, err
	}
	if fx.cloud, err = workerproc.NewCloud(ctx, max(c.Size, fullSize)); err != nil {
		return nil, err
	}
	if fx.farm != nil {
		if fx.spec.Port, err = ports.Take(); err != nil {
			return nil, err
		}
		fx.cloud.UseInstanceIPs()
	}
	return fx, fx.grow(ctx, c.Size)
}

// grow adds proxies up to size, with a temporary worker that has no memory limit.
func (fx *fixture) grow(ctx context.Context, size int) (err error) {
	if fx.farm != nil {
		if err := fx.openProxies(size); err != nil {
			return err
		}
	}
	w, err := fx.startWorker(ctx, "", setupSettings)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := fx.fleet.Put(ctx, fx.size, size, fx.spec); err != nil {
		return err
	}
	if err := fx.fleet.Await(ctx, size, v1.PhaseRunning); err != nil {
		return err
	}
	fx.size = size
	return fx.settle(ctx)
}

// settle runs health rounds until one has nothing to tell any proxy. A proxy's first round signals it,
// which is not part of an idle fleet's work. One round is not enough: it may time out before it has sent
// every signal, and it does not wait for the workflow tasks that they cause.
func (fx *fixture) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		var round health.Result
		if err := fx.fleet.RunSweep(ctx, schedules.HealthRound(), health.Input{}, &round); err != nil {
			return fmt.Errorf("waiting until the fleet is idle: %w", err)
		}
		if round.Probed == fx.size && len(round.Changed)+round.FailedSignals == 0 {
			return fx.checkPassed(round)
		}
	}
}

func (fx *fixture) startWorker(ctx context.Context, memLimit, config string) (*livefleet.Process, error) {
	return livefleet.StartProcess(ctx, livefleet.ProcessOptions{
		Temporal: fx.fleet.Server.Address, Backend: fx.cloud.URL, Heap: memLimit, Settings: config, Farm: fx.farm,
	})
}

func (fx *fixture) close() error {
	var errs []error
	if fx.farm != nil {
		errs = append(errs, fx.farm.Close())
	}
	if fx.cloud != nil {
		errs = append(errs, fx.cloud.Close())
	}
	if fx.fleet != nil {
		errs = append(errs, fx.fleet.Close())
	}
	return errors.Join(errs...)
}

// run starts a new worker and measures it.
func (fx *fixture) run(ctx context.Context, _ int) (_ runner.Samples, err error) {
	w, err := fx.startWorker(ctx, heapLimit, settings)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	idleCores, idleRSS, err := fx.measureIdle(ctx, w)
	if err != nil {
		return nil, err
	}
	if err := fx.wake(ctx); err != nil {
		return nil, err
	}
	used, err := w.Usage()
	return runner.Samples{
		figureRSS: {Value: float64(used.PeakRSS) / mebibyte}, figureIdleRSS: {Value: idleRSS},
		figureIdleCPU: {Value: idleCores},
	}, err
}

// measureIdle returns the worker's average CPU use while idle, and its peak RSS in MiB.
func (fx *fixture) measureIdle(ctx context.Context, w *livefleet.Process) (cores, rss float64, err error) {
	before, err := w.Usage()
	if err != nil {
		return 0, 0, err
	}
	if err := sleep.For(ctx, fx.idle); err != nil {
		return 0, 0, err
	}
	after, err := w.Usage()
	return (after.CPU() - before.CPU()).Seconds() / fx.idle.Seconds(), float64(after.PeakRSS) / mebibyte, err
}

// wake signals proxies to poll their instances and start a new watch.
func (fx *fixture) wake(ctx context.Context) error {
	ticks := time.NewTicker(wakeInterval)
	defer ticks.Stop()
	for n := range min(wakes, fx.size) {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		p := v1.Proxy{Metadata: v1.Metadata{Namespace: livefleet.Namespace, Name: livefleet.Name(n)}}
		if err := fx.fleet.Hint(ctx, p, proxy.Hint{Reason: "bench"}); err != nil {
			return err
		}
	}
	return nil
}
