// Package memory measures the worker's resident memory with an idle fleet, and the cost of an
// update to an uncached workflow.
package memory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxSize   = 10_000
	mebibyte  = 1 << 20
	limit     = 128 * mebibyte // the Helm chart's default
	heapLimit = "64MiB"        // the GOMEMLIMIT that the worker derives from limit
	maxCached = 1000           // workflows

	// idleDuration is the time in which only schedules run.
	idleDuration = 2 * time.Minute
	// wakes is the number of simulated lease renewals. With 12-hour leases, 10,000 proxies renew
	// about this many in 90 minutes.
	wakes        = 1200
	wakeInterval = 50 * time.Millisecond
	// updateCount proxies are updated twice: first uncached, then cached.
	updateCount = 50

	figureRSS     = "rss"
	figureCached  = "kept"
	figureLatency = "message not kept"
	figureCPU     = "processor not kept"
)

// settings shortens the schedules, so that each runs many times in a few minutes.
const settings = `
drift: {interval: 20s}
gc: {interval: 40s}
check: {interval: 20s}
log: {format: json}
`

var spec = v1.ProxySpec{Provider: workerproc.Provider, Port: 3128, Placement: v1.Placement{Region: "us-central1"}}

// Part returns the resident memory benchmark. Creating the fleet takes minutes, so it runs once.
func Part() runner.Part {
	return runner.Part{
		Name: "memory", Description: "worker RSS with idle proxies, and the cost of replay",
		Size: maxSize, ShortSize: 100, Runs: 1, Open: open,
		Figures: []runner.Figure{
			{Name: figureRSS, Unit: "B", Limit: runner.AtMost(limit)},
			{Name: figureCached, Unit: "workflows", Limit: runner.AtMost(maxCached)},
			// Baseline: the same update to cached workflows.
			{Name: figureLatency, Unit: "ms"},
			{Name: figureCPU, Unit: "ms"},
		},
	}
}

// fixture is an existing fleet without a worker.
type fixture struct {
	size  int
	fleet *livefleet.Fleet
	cloud *workerproc.Cloud
}

// open creates the fleet with a temporary worker that has no memory limit.
func open(ctx context.Context, c runner.Config) (_ runner.Fixture, err error) {
	size := c.Size
	fx := &fixture{size: size}
	defer func() {
		if err != nil {
			err = errors.Join(err, fx.close())
		}
	}()
	if fx.fleet, err = livefleet.StartServer(ctx); err != nil {
		return runner.Fixture{}, err
	}
	if fx.cloud, err = workerproc.NewCloud(ctx, size); err != nil {
		return runner.Fixture{}, err
	}
	w, err := fx.startWorker(ctx, "", "log: {level: warn}")
	if err != nil {
		return runner.Fixture{}, err
	}
	err = fx.fleet.Put(ctx, 0, size, spec)
	if err == nil {
		err = fx.fleet.Await(ctx, size, v1.PhaseRunning)
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, errors.Join(err, w.Close())
}

func (fx *fixture) startWorker(ctx context.Context, memLimit, config string) (*workerproc.Worker, error) {
	return workerproc.Start(ctx, workerproc.Options{
		Temporal: fx.fleet.Server.Address, Backend: fx.cloud.URL, Heap: memLimit, Settings: config,
	})
}

func (fx *fixture) close() error {
	var errs []error
	if fx.cloud != nil {
		errs = append(errs, fx.cloud.Close())
	}
	if fx.fleet != nil {
		errs = append(errs, fx.fleet.Close())
	}
	return errors.Join(errs...)
}

// run starts a new worker and measures it.
func (fx *fixture) run(ctx context.Context, iteration int) (_ runner.Samples, err error) {
	w, err := fx.startWorker(ctx, heapLimit, settings)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	idleCores, err := fx.measureIdle(ctx, w)
	if err != nil {
		return nil, err
	}
	if err := fx.wake(ctx); err != nil {
		return nil, err
	}
	// wake uses the first proxies and measureUpdates the last, so those are still uncached.
	first, err := fx.measureUpdates(ctx, w, fmt.Sprintf("first-%d", iteration))
	if err != nil {
		return nil, err
	}
	second, err := fx.measureUpdates(ctx, w, fmt.Sprintf("second-%d", iteration))
	if err != nil {
		return nil, err
	}
	cached, err := w.CacheSize()
	if err != nil {
		return nil, err
	}
	used, err := w.Usage()
	_, _ = fmt.Fprintf(os.Stderr, "memory at %d: kept=%d idle=%.3f cores %s\n", fx.size, cached, idleCores, used)
	return runner.Samples{
		figureRSS:     {Value: float64(used.PeakRSS)},
		figureCached:  {Value: float64(cached)},
		figureLatency: {Value: first.median, Baseline: second.median},
		figureCPU:     {Value: first.cpuPerUpdate(idleCores), Baseline: second.cpuPerUpdate(idleCores)},
	}, err
}

// measureIdle returns the worker's average CPU use while idle.
func (fx *fixture) measureIdle(ctx context.Context, w *workerproc.Worker) (cores float64, err error) {
	before, err := w.Usage()
	if err != nil {
		return 0, err
	}
	if err := pause.For(ctx, idleDuration); err != nil {
		return 0, err
	}
	after, err := w.Usage()
	return (after.CPU() - before.CPU()).Seconds() / idleDuration.Seconds(), err
}

// wake signals proxies to poll their instances and start a new watch.
func (fx *fixture) wake(ctx context.Context) error {
	ticks := time.NewTicker(wakeInterval)
	defer ticks.Stop()
	for n := range min(wakes, fx.size-updateCount) {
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

// cost is the result of measureUpdates.
type cost struct {
	median  float64 // latency in milliseconds
	elapsed time.Duration
	cpu     time.Duration // includes background work
}

// cpuPerUpdate returns the CPU milliseconds per update, excluding the idle load.
func (c cost) cpuPerUpdate(idleCores float64) float64 {
	return (c.cpu.Seconds() - idleCores*c.elapsed.Seconds()) * float64(time.Second/time.Millisecond) / updateCount
}

// measureUpdates sends sequential updates to the last updateCount proxies.
func (fx *fixture) measureUpdates(ctx context.Context, w *workerproc.Worker, reason string) (c cost, err error) {
	var before, after usage.Usage
	if before, err = w.Usage(); err != nil {
		return c, err
	}
	start := time.Now()
	times := make([]float64, updateCount)
	for i := range times {
		sent := time.Now()
		if err := fx.hold(ctx, livefleet.Name(fx.size-1-i), reason); err != nil {
			return c, err
		}
		times[i] = float64(time.Since(sent)) / float64(time.Millisecond)
	}
	after, err = w.Usage()
	return cost{runner.Median(times), time.Since(start), after.CPU() - before.CPU()}, err
}

// hold sends an update that returns once it has taken effect.
func (fx *fixture) hold(ctx context.Context, name, reason string) error {
	_, err := fx.fleet.Hold(ctx, livefleet.Namespace, name, v1.Hold{Reason: reason}, fleet.Request{ID: reason})
	return err
}
