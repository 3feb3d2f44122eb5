// Package latency measures three delays in an otherwise idle fleet: from an instance running to
// the Running phase in Visibility, from a DELETE to the provider's Delete call, and from a spec
// change to the Delete call for the old instance.
package latency

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxSize = 1000
	port    = 3128
	// samples is the number of measurements per figure and run. The maximum is reported.
	samples = 20
	// maxOverhead is the allowed latency, not counting the poll interval.
	maxOverhead = time.Second
	// waitTimeout is far above every limit. Reaching it is an error.
	waitTimeout = time.Minute
	maxAttempts = 5

	idle, slow = "idle", "slow" // provider names
)

// Figure names.
const (
	figureReady  = "ready to Running"
	figureDelete = "DELETE to delete"
	figureChange = "spec to delete"
)

// busyPoll returns the poll interval for instances that are being created or deleted.
func busyPoll() time.Duration { return proxy.DefaultTiming().Busy.Poll }

// Part returns the latency benchmark by number of idle proxies.
func Part() runner.Part {
	return runner.Part{
		Name: "latency", Description: "worst-case delay until a proxy is Running and until a delete reaches the backend",
		Sizes: []int{100, 300, maxSize}, Open: open,
		Figures: []runner.Figure{
			{Name: figureReady, Unit: "s", Limit: runner.AtMost((busyPoll() + maxOverhead).Seconds()), AtSize: maxSize},
			{Name: figureDelete, Unit: "s", Limit: runner.AtMost(maxOverhead.Seconds()), AtSize: maxSize},
			{Name: figureChange, Unit: "s", Limit: runner.AtMost(maxOverhead.Seconds()), AtSize: maxSize},
		},
	}
}

// fixture is a fleet of idle proxies. Instances of its slow provider run only after Finish.
type fixture struct {
	fleet      *livefleet.Fleet
	size       int
	next       int // index of the next new proxy
	idle, slow *spyProvider
	log        io.Writer // receives the histories of slow samples
}

func open(ctx context.Context, size int) (_ runner.Fixture, err error) {
	installation := fake.WithInstallation(livefleet.Installation)
	fx := &fixture{
		size: size, next: size, log: os.Stderr,
		idle: newSpyProvider(fake.New(idle, installation)),
		slow: newSpyProvider(fake.New(slow, installation, fake.WithProvisioning())),
	}
	fx.fleet, err = livefleet.Open(ctx, livefleet.Options{
		Backends: map[string]providers.Provider{idle: fx.idle, slow: fx.slow}, Timing: proxy.DefaultTiming(),
		Worker: livefleet.ProductionOptions(),
	})
	if err != nil {
		return runner.Fixture{}, err
	}
	err = fx.put(ctx, 0, size, idle)
	if err == nil {
		err = fx.fleet.Await(ctx, size, v1.PhaseRunning)
	}
	if err != nil {
		return runner.Fixture{}, errors.Join(err, fx.fleet.Close())
	}
	return runner.Fixture{Run: fx.run, Close: fx.fleet.Close}, nil
}

// run measures each figure and restores the fleet's size.
func (fx *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	all := runner.Samples{}
	for figure, measure := range map[string]func(context.Context) ([]time.Duration, error){
		figureReady: fx.measureReady, figureDelete: fx.measureDelete, figureChange: fx.measureChange,
	} {
		elapsed, err := measure(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", figure, err)
		}
		all[figure] = runner.Sample{Value: slices.Max(elapsed).Seconds()}
	}
	all[figureReady] = runner.Sample{Value: all[figureReady].Value, Baseline: busyPoll().Seconds()}
	return all, nil
}

// add creates one proxy per sample and returns the first index.
func (fx *fixture) add(ctx context.Context, provider string) (first int, err error) {
	first = fx.next
	fx.next += samples
	return first, fx.put(ctx, first, fx.next, provider)
}

// put creates proxies and retries timeouts. It is idempotent and is not measured.
func (fx *fixture) put(ctx context.Context, from, to int, provider string) (err error) {
	for range maxAttempts {
		err = fx.fleet.Put(ctx, from, to, v1.ProxySpec{Provider: provider, Port: port})
		if !errors.Is(err, fleet.ErrUnavailable) {
			return err
		}
	}
	return err
}

// measureDelete times sequential deletes.
func (fx *fixture) measureDelete(ctx context.Context) (elapsed []time.Duration, err error) {
	first, err := fx.add(ctx, idle)
	if err != nil {
		return nil, err
	}
	if err := fx.fleet.Await(ctx, fx.size+samples, v1.PhaseRunning); err != nil {
		return nil, err
	}
	for n := range samples {
		d, err := fx.timeToDelete(ctx, first+n, func(p v1.Proxy) error {
			_, err := fx.fleet.Delete(ctx, p.Metadata.Namespace, p.Metadata.Name, "bench", fleet.Request{})
			return err
		})
		if err != nil {
			return nil, err
		}
		elapsed = append(elapsed, d)
	}
	return elapsed, fx.fleet.Await(ctx, fx.size, v1.PhaseRunning)
}

// measureChange times sequential spec changes.
func (fx *fixture) measureChange(ctx context.Context) (elapsed []time.Duration, err error) {
	for n := range min(samples, fx.size) {
		d, err := fx.timeToDelete(ctx, n, func(p v1.Proxy) error {
			p.Spec.Port++
			_, _, err := fx.fleet.Apply(ctx, v1.Proxy{Metadata: p.Metadata, Spec: p.Spec}, fleet.Request{})
			return err
		})
		if err != nil {
			return nil, err
		}
		elapsed = append(elapsed, d)
	}
	return elapsed, fx.fleet.Await(ctx, fx.size, v1.PhaseRunning)
}

// timeToDelete returns the time from calling request until the provider's Delete call for proxy
// n.
func (fx *fixture) timeToDelete(ctx context.Context, n int, request func(v1.Proxy) error) (time.Duration, error) {
	p, err := fx.fleet.Get(ctx, livefleet.Namespace, livefleet.Name(n))
	if err != nil {
		return 0, err
	}
	deleted := fx.idle.notifyDelete(p.Status.ProviderID)
	start := time.Now()
	if err := request(p); err != nil {
		return 0, err
	}
	select {
	case at := <-deleted:
		fx.logIfSlow(ctx, p, start, at.Sub(start))
		return at.Sub(start), nil
	case <-time.After(waitTimeout):
		return 0, fmt.Errorf("no Delete call for instance %s within %s", p.Status.ProviderID, waitTimeout)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
