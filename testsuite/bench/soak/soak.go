// Package soak changes 500 proxies continuously for 30 minutes. It checks that the worker's
// memory, goroutines and file descriptors, and the length of histories, do not grow.
package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
)

const (
	// DurationEnv overrides the duration, such as "5m". Growth limits apply only from 30
	// minutes.
	DurationEnv     = "SOAK"
	defaultDuration = 30 * time.Minute

	size           = 500
	sampleInterval = 10 * time.Second
	// minDuration gives each block at least one sample after the warm-up.
	minDuration = 18 * sampleInterval
	// continueAsNewEvents lowers the server's threshold of 4,096 events, which no proxy would
	// reach in 30 minutes.
	continueAsNewEvents = 100
	// maxHistoryEvents allows a workflow to finish its current operation first.
	maxHistoryEvents = 3 * continueAsNewEvents
	// minRate is the number of changes per second that a meaningful run needs.
	minRate = 1.0

	figureRate           = "changes"
	figureLongestHistory = "longest history"
)

// settings shortens the schedules, so that each runs many times.
const settings = `
drift: {interval: 15s}
gc: {interval: 30s}
check: {interval: 15s}
steadyPoll: 2m
log: {format: json}
`

// parseDuration parses the value of DurationEnv.
func parseDuration(text string) (d time.Duration, err error) {
	if text == "" {
		return defaultDuration, nil
	}
	d, err = time.ParseDuration(text)
	if err != nil || d < minDuration {
		return 0, fmt.Errorf("%s=%q is invalid; use a duration of at least %s", DurationEnv, text, minDuration)
	}
	return d, nil
}

// Part returns the soak test.
func Part() runner.Part {
	d, err := parseDuration(os.Getenv(DurationEnv))
	enforced := err == nil && d >= defaultDuration
	description := fmt.Sprintf("worker resource use while %d proxies change for %s", size, d)
	if !enforced {
		description += "; too short for growth limits"
	}
	p := runner.Part{
		Name: "soak", Description: description, Sizes: []int{size}, Runs: 1,
		SingleSizeReason: "it measures growth over time",
		Figures: append(stabilityFigures(enforced, size),
			runner.Figure{Name: figureLongestHistory, Unit: "events", Limit: runner.AtMost(maxHistoryEvents)},
			runner.Figure{Name: figureRate, Unit: "1/s", Limit: runner.AtLeast(minRate)}),
		Open: func(ctx context.Context, size int) (runner.Fixture, error) {
			if err != nil {
				return runner.Fixture{}, err
			}
			return open(ctx, size, d)
		},
	}
	return p
}

// fixture is a fleet under a continuous workload.
type fixture struct {
	size     int
	duration time.Duration
	log      io.Writer

	fleet    *livefleet.Fleet
	cloud    *workerproc.Cloud
	worker   *workerproc.Worker
	workload *workload
}

func open(ctx context.Context, size int, duration time.Duration) (_ runner.Fixture, err error) {
	fx := &fixture{size: size, duration: duration, log: os.Stderr}
	defer func() {
		if err != nil {
			err = errors.Join(err, fx.close())
		}
	}()
	suggest := fmt.Sprintf("limit.historyCount.suggestContinueAsNew=%d", continueAsNewEvents)
	if fx.fleet, err = livefleet.StartServer(ctx, "--dynamic-config-value", suggest); err != nil {
		return runner.Fixture{}, err
	}
	if fx.cloud, err = workerproc.NewCloud(ctx, size); err != nil {
		return runner.Fixture{}, err
	}
	fx.worker, err = workerproc.Start(ctx, workerproc.Options{
		Temporal: fx.fleet.Server.Address, Backend: fx.cloud.URL, Settings: settings,
	})
	if err != nil {
		return runner.Fixture{}, err
	}
	fx.workload = newWorkload(fx)
	if err := fx.workload.populate(ctx); err != nil {
		return runner.Fixture{}, err
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, fx.settle(ctx)
}

func (fx *fixture) close() error {
	var errs []error
	if fx.worker != nil {
		errs = append(errs, fx.worker.Close())
	}
	if fx.cloud != nil {
		errs = append(errs, fx.cloud.Close())
	}
	if fx.fleet != nil {
		errs = append(errs, fx.fleet.Close())
	}
	return errors.Join(errs...)
}

// settle waits until every proxy runs.
func (fx *fixture) settle(ctx context.Context) error {
	return fx.fleet.Await(ctx, fx.size, v1.PhaseRunning)
}

// run performs one soak. Every proxy must be running afterwards, because a shrinking fleet could
// mask a leak.
func (fx *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	workloadCtx, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan struct{})
	go func() { defer close(done); fx.workload.run(workloadCtx) }()
	w := &sampler{fixture: fx, all: map[string]*series{}}
	err := w.run(ctx, fx.duration)
	stop()
	<-done
	if err := errors.Join(err, fx.workload.check()); err != nil {
		return nil, err
	}
	samples := samplesOf(w.all)
	samples[figureLongestHistory] = runner.Sample{Value: w.longest}
	samples[figureRate] = runner.Sample{Value: float64(fx.workload.total()) / fx.duration.Seconds()}
	return samples, fx.settle(ctx)
}
