package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	sdk "go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

const (
	namespace = "default"
	// bornWithin and settleWithin bound the waits for all proxies to serve.
	bornWithin, settleTimeout = 2 * time.Minute, time.Minute
	pollInterval              = time.Second
	concurrency               = 20 // requests at a time
)

// world is one run.
type suite struct {
	recorder
	out         io.Writer
	probeTarget *probeTarget
	proxyServer *proxyServer
	cloud       *cloud
	temporal    sdk.Client
	visibility  *visibility
	probeMu     sync.RWMutex
	records     []proxyRecord
	observed    observations
	delay       time.Duration // by which until has postponed the plan
}

// run plays one life and returns the evidence.
func (w *suite) run(ctx context.Context) (e observations, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if w.probeTarget, err = newProbeTarget(ctx); err != nil {
		return e, err
	}
	defer w.probeTarget.close()
	if w.proxyServer, err = newProxyServer(ctx); err != nil {
		return e, err
	}
	defer w.proxyServer.close()
	w.cloud = newCloud(w.proxyServer)
	server, err := devserver.Start(ctx)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	w.temporal, err = sdk.DialContext(ctx, sdk.Options{HostPort: server.Address, Logger: devserver.Quiet()})
	if err != nil {
		return e, err
	}
	defer w.temporal.Close()
	w.visibility = &visibility{Client: fleet.New(w.temporal, installation)}
	stop, err := w.hire(ctx, w.temporal)
	if err != nil {
		return e, err
	}
	defer stop()
	if err := w.live(ctx); err != nil {
		return e, err
	}
	return w.gather(ctx)
}

// live is one life: birth, what is planned, and the time to settle.
func (w *suite) live(ctx context.Context) error {
	if err := w.visibility.EnsureInstallation(ctx); err != nil {
		return err
	}
	if err := w.born(ctx); err != nil {
		return err
	}
	if err := w.visibility.EnsureSchedules(ctx, schedules()...); err != nil {
		return err
	}
	w.logf("%d proxies were made", proxies)
	if !w.settle(ctx, bornWithin) {
		return fmt.Errorf("not all proxies serve within %s", bornWithin)
	}
	start := time.Now()
	w.logf("all serve; the hour begins")
	plan := w.steps()
	slices.SortStableFunc(plan, func(a, b step) int { return int(a.at - b.at) })
	for _, s := range plan {
		if err := pause(ctx, time.Until(start.Add(s.at+w.delay))); err != nil {
			return err
		}
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("after %s: %w", s.at, err)
		}
	}
	if start = time.Now(); w.settle(ctx, settleTimeout) {
		w.logf("settled after %s", time.Since(start).Round(time.Second))
	}
	return ctx.Err()
}

// born makes all proxies.
func (w *suite) born(ctx context.Context) error {
	w.records = make([]proxyRecord, proxies)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for n := range proxies {
		group.Go(func() error {
			return answered(ctx, func() error {
				p, _, err := w.visibility.Apply(ctx, expectation(nameOf(n), w.spec()), fleet.Request{ID: "born-" + strconv.Itoa(n)})
				w.records[n] = proxyRecord{Name: nameOf(n), UID: p.Metadata.UID}
				return err
			})
		})
	}
	return group.Wait()
}

// settle waits until all living proxies serve and nothing else is at the backend.
func (w *suite) settle(ctx context.Context, within time.Duration) bool {
	for start := time.Now(); time.Since(start) < within; {
		listed, err := w.visibility.List(ctx, namespace)
		instances, _ := w.cloud.snapshot()
		well := count(listed, func(p v1.Proxy) bool {
			return p.Status.Phase == v1.PhaseRunning && p.Status.Healthy != nil && *p.Status.Healthy
		})
		living := count(w.records, func(l proxyRecord) bool { return l.Terminated.IsZero() })
		if err == nil && well == living && len(instances) == living {
			return true
		}
		if pause(ctx, pollInterval) != nil {
			return false
		}
	}
	return false
}

// answered asks again as long as the fleet has no time to answer: on a busy machine a
// worker may take longer than a client waits.
func answered(ctx context.Context, ask func() error) error {
	for start := time.Now(); ; {
		err := ask()
		if err == nil || !errors.Is(err, fleet.ErrUnavailable) || time.Since(start) > bornWithin {
			return err
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// gather puts the evidence together.
func (w *suite) gather(ctx context.Context) (observations, error) {
	group, asking := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for i := range w.records {
		l := &w.records[i]
		if !l.Terminated.IsZero() {
			continue
		}
		group.Go(func() error {
			return answered(asking, func() (err error) {
				if l.Proxy, err = w.visibility.Get(asking, namespace, l.Name); err == nil {
					l.Timeline, err = w.visibility.Timeline(asking, namespace, l.Name)
				}
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return observations{}, err
	}
	e := w.observed
	e.Bounds, e.End, e.Proxies, e.FailedLists = expectedLimits(), time.Now(), w.records, w.cloud.failedLists.Load()
	e.Instances, e.Log = w.cloud.snapshot()
	w.mu.Lock()
	defer w.mu.Unlock()
	e.GCSweeps, e.DriftSweeps, e.Rounds = w.gcSweeps, w.driftSweeps, w.rounds
	return e, nil
}

// pause waits, unless the run is ended.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *suite) logf(format string, args ...any) { _, _ = fmt.Fprintf(w.out, format+"\n", args...) }
