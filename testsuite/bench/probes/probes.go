// Package probes measures the health round workflow on a real Temporal server, with working and
// with hanging proxies.
package probes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities"
	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/schedules"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxSize = 1000
	// concurrency matches the worker, which runs all batches at once.
	concurrency = maxSize
	hangOneIn   = 10
	// maxOverhead is the time allowed for a round in addition to timeToUnhealthy.
	maxOverhead = 2 * time.Second
)

// Part returns the benchmark with working proxies.
func Part() runner.Part {
	return runner.Part{
		Name: "probes", Description: "one health round, against a plain loop of the same CONNECT requests",
		Sizes: []int{100, 300, maxSize},
		Open:  func(ctx context.Context, size int) (runner.Fixture, error) { return open(ctx, size, 0) },
		Figures: []runner.Figure{
			{Name: "round", Unit: "proxies/s", Limit: runner.RatioAtLeast(0.8), AtSize: maxSize},
			{Name: "prober alone", Unit: "proxies/s"},
		},
	}
}

// Hanging returns the benchmark in which 10% of the proxies accept connections and never
// respond.
func Hanging() runner.Part {
	return runner.Part{
		Name: "probes-hanging", Description: "one health round with 10% hanging proxies, against the probe timeouts",
		Sizes: []int{100, 300, maxSize},
		Open:  func(ctx context.Context, size int) (runner.Fixture, error) { return open(ctx, size, size/hangOneIn) },
		Figures: []runner.Figure{
			{Name: "round", Unit: "s", Limit: runner.AtMost((timeToUnhealthy() + maxOverhead).Seconds())},
		},
	}
}

// timeToUnhealthy returns the total of the timeouts and pauses for a hanging proxy.
func timeToUnhealthy() time.Duration {
	l, t := probe.DefaultLimits(), probe.DefaultThresholds()
	return time.Duration(t.Fall)*l.Answer + time.Duration(t.Fall-1)*t.Pause
}

// fixture is a set of proxies and a worker that probes them.
type fixture struct {
	farm    *proxyfarm.Farm
	stubs   *stubfleet.Server
	worker  worker.Worker
	prober  *probe.Prober
	hanging int
}

func open(ctx context.Context, size, hanging int) (runner.Fixture, error) {
	farm, err := proxyfarm.Open(ctx, size, hanging)
	if err != nil {
		return runner.Fixture{}, err
	}
	fx := &fixture{farm: farm, prober: &probe.Prober{}, hanging: hanging}
	if fx.stubs, err = stubfleet.Open(ctx, farm.Proxies); err != nil {
		return runner.Fixture{}, errors.Join(err, farm.Close())
	}
	fx.worker = worker.New(fx.stubs.Temporal, stubfleet.Queue, worker.Options{})
	workflows.Register(fx.worker, proxy.DefaultTiming())
	activities.Register(fx.worker, &instance.Activities{}, &healthact.Activities{
		Fleet: fleetadapter.Health{Client: fx.stubs.Fleet}, Prober: fx.prober,
		TargetOf: func(string) probe.Target { return farm.Target },
	})
	if err := fx.worker.Start(); err != nil {
		return runner.Fixture{}, errors.Join(err, fx.stubs.Close(), farm.Close())
	}
	if err := fx.warmUp(ctx); err != nil {
		return runner.Fixture{}, errors.Join(err, fx.close())
	}
	run := fx.measure
	if hanging > 0 {
		run = fx.measureHanging
	}
	return runner.Fixture{Run: run, Close: fx.close}, nil
}

// warmUp waits out the lookback window, so that measured rounds read only changes. The first
// round does the full scan and estimates the server's time.
func (fx *fixture) warmUp(ctx context.Context) error {
	if err := fx.round(ctx); err != nil {
		return err
	}
	if err := pause.For(ctx, stubfleet.Lookback); err != nil {
		return err
	}
	return fx.round(ctx)
}

func (fx *fixture) close() error {
	fx.worker.Stop()
	return errors.Join(fx.stubs.Close(), fx.farm.Close())
}

func (fx *fixture) measure(ctx context.Context, iteration int) (runner.Samples, error) {
	var loop, round, proberOnly float64 // seconds
	err := runner.Alternate(iteration,
		func() (err error) {
			loop, err = runner.Timed(func() error { return probeDirectly(ctx, fx.farm.Proxies, fx.farm.Target, concurrency) })
			return err
		},
		func() (err error) {
			if round, err = runner.Timed(func() error { return fx.round(ctx) }); err != nil {
				return err
			}
			proberOnly, err = runner.Timed(func() error { return fx.batch(ctx) })
			return err
		})
	n := float64(len(fx.farm.Proxies))
	return runner.Samples{
		"round": {Value: n / round, Baseline: n / loop}, "prober alone": {Value: n / proberOnly, Baseline: n / loop},
	}, err
}

func (fx *fixture) measureHanging(ctx context.Context, _ int) (runner.Samples, error) {
	elapsed, err := runner.Timed(func() error { return fx.round(ctx) })
	return runner.Samples{"round": {Value: elapsed, Baseline: timeToUnhealthy().Seconds()}}, err
}

// round runs one health round and verifies its result.
func (fx *fixture) round(ctx context.Context) error {
	var r health.Result
	if err := fx.stubs.Fleet.RunSweep(ctx, schedules.HealthRound(), health.Input{}, &r); err != nil {
		return err
	}
	healthy := r.Reasons[v1.ReasonHealthy]
	if r.Probed != len(fx.farm.Proxies) || healthy != r.Probed-fx.hanging ||
		r.Reasons[v1.ReasonUnreachable] != fx.hanging {
		return fmt.Errorf("%d of %d proxies were probed, with %v; %d hang",
			r.Probed, len(fx.farm.Proxies), r.Reasons, fx.hanging)
	}
	return nil
}

// batch probes all proxies without Temporal.
func (fx *fixture) batch(ctx context.Context) error {
	jobs := make([]probe.Job, len(fx.farm.Proxies))
	for i, p := range fx.farm.Proxies {
		address := net.JoinHostPort(p.Status.IP, strconv.Itoa(p.Spec.Port))
		jobs[i] = probe.Job{Proxy: probe.Proxy{Address: address}, Target: fx.farm.Target, Before: probe.HealthHealthy}
	}
	prober := probe.Prober{Concurrency: concurrency}
	for i, r := range prober.Batch(ctx, jobs, nil) {
		if !r.Verdict.Passed() {
			return fmt.Errorf("proxy %d: %s: %s", i, r.Verdict.Reason, r.Verdict.Text)
		}
	}
	return nil
}
