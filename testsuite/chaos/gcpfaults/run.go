package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	sdk "go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

const (
	namespace   = "default"
	proxies     = 200
	replaced    = 60 // proxies replaced during the fault phase
	preempted   = 20 // instances
	concurrency = 20 // requests at a time
	seed        = 7

	faultPhase       = 40 * time.Second
	stockoutDuration = 12 * time.Second // for each of two zones in turn
	// settleTimeout exceeds the two minutes after which the workflow repeats a delete that was
	// accepted but did not complete.
	settleTimeout = 3 * time.Minute
	pollInterval  = time.Second
)

// pace runs the fake Compute Engine about 60 times faster than the real one.
func pace() gcefake.Pace {
	return gcefake.Pace{
		Pending: 100 * time.Millisecond, Running: 500 * time.Millisecond, Provisioning: 200 * time.Millisecond,
		Staging: 600 * time.Millisecond, Address: 300 * time.Millisecond, Stopping: 500 * time.Millisecond,
		Deprovisioning: 300 * time.Millisecond, GetLag: 300 * time.Millisecond, ListLag: time.Second,
	}
}

// suite holds the state of one run.
type suite struct {
	out       io.Writer
	cloud     *gcefake.Server
	address   string
	temporal  sdk.Client
	fleet     *fleet.Client
	injector  *injector
	unsettled []string
}

// run plays one life and returns the evidence.
func (w *suite) run(ctx context.Context) (e observations, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.injector = newInjector(seed)
	stop, err := w.serve(ctx)
	if err != nil {
		return e, err
	}
	defer stop()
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
	w.fleet = fleet.New(w.temporal, installation)
	dismiss, err := w.hire(ctx)
	defer dismiss()
	if err != nil {
		return e, err
	}
	if err := w.live(ctx); err != nil {
		return e, err
	}
	return w.observe(), nil
}

// serve starts the fake Compute Engine on a loopback port.
func (w *suite) serve(ctx context.Context) (stop func(), err error) {
	w.cloud = gcefake.New(gcefake.Options{Pace: pace()})
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	w.address = "http://" + l.Addr().String()
	srv := &http.Server{Handler: w.cloud, ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(l) }()
	return func() { _ = srv.Close() }, nil
}

// run creates and replaces proxies during one fault phase, waits for them to recover, and
// deletes them during a second one.
func (w *suite) live(ctx context.Context) error {
	if err := w.fleet.EnsureInstallation(ctx); err != nil {
		return err
	}
	w.injector.install(w.cloud)
	deadline := time.Now().Add(faultPhase)
	if err := w.each(ctx, 0, proxies, w.create); err != nil {
		return err
	}
	w.logf("created %d proxies", proxies)
	if err := w.disruptZones(ctx, deadline); err != nil {
		return err
	}
	w.cloud.Heal()
	w.logf("first fault phase ended")
	if err := w.settle(ctx, "all proxies running", w.notServing); err != nil {
		return err
	}
	w.cloud.DeleteStorm(2, 2)
	w.injector.install(w.cloud)
	if err := w.each(ctx, 0, proxies, w.remove); err != nil {
		return err
	}
	if err := wait(ctx, faultPhase/4); err != nil {
		return err
	}
	w.cloud.Heal()
	w.logf("second fault phase ended")
	return w.settle(ctx, "all proxies deleted", w.remaining)
}

// disruptZones injects stockouts, replacements and preemptions.
func (w *suite) disruptZones(ctx context.Context, deadline time.Time) error {
	restore := w.cloud.Zone(region + "-a").Stockout(gcefake.SoldOutLate)
	if err := w.each(ctx, 0, replaced, w.replace); err != nil {
		return err
	}
	if err := wait(ctx, stockoutDuration); err != nil {
		return err
	}
	restore()
	defer w.cloud.Zone(region + "-b").Stockout(gcefake.SoldOutAtOnce)()
	w.preempt()
	return wait(ctx, max(stockoutDuration, time.Until(deadline)))
}

// each asks for a range of proxies, some at a time.
func (w *suite) each(ctx context.Context, from, count int, ask func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for n := from; n < from+count; n++ {
		group.Go(func() error {
			for start := time.Now(); ; {
				err := ask(ctx, n)
				if err == nil || !errors.Is(err, fleet.ErrUnavailable) || time.Since(start) > settleTimeout {
					return err
				}
				if err := wait(ctx, pollInterval); err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}

func nameOf(n int) string { return fmt.Sprintf("p%03d", n) }

func (w *suite) create(ctx context.Context, n int) error {
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: namespace, Name: nameOf(n)}}
	p.Spec = v1.ProxySpec{Provider: providerName, Port: 3128, Placement: v1.Placement{Region: region}}
	_, _, err := w.fleet.Apply(ctx, p, fleet.Request{ID: "born-" + strconv.Itoa(n)})
	return err
}

func (w *suite) replace(ctx context.Context, n int) error {
	_, err := w.fleet.Replace(ctx, namespace, nameOf(n), "chaos", fleet.Request{ID: "replace-" + strconv.Itoa(n)})
	if errors.Is(err, fleet.ErrConflict) {
		return nil // the proxy has no instance to replace yet
	}
	return err
}

func (w *suite) remove(ctx context.Context, n int) error {
	_, err := w.fleet.Delete(ctx, namespace, nameOf(n), "chaos", fleet.Request{})
	if errors.Is(err, fleet.ErrNotFound) {
		return nil // an earlier attempt succeeded
	}
	return err
}

// wait lasts so long, unless the run is ended.
func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *suite) logf(format string, args ...any) { _, _ = fmt.Fprintf(w.out, format+"\n", args...) }

// zoneOf returns the zone name in a zone URL.
func zoneOf(link string) string { return link[strings.LastIndexByte(link, '/')+1:] }
