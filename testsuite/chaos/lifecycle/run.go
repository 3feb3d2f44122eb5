package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	sdk "go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

const (
	proxies = 200
	// The fault phase is extended on a slow machine until coverage is complete.
	minFaultPhase, maxFaultPhase = 45 * time.Second, 2 * time.Minute
	// The Temporal outage starts within this window of the fault phase.
	earliestOutage, latestOutage = 10 * time.Second, 15 * time.Second
	outage                       = 20 * time.Second
	// settleTimeout allows for the minute spent searching for a create with an unknown outcome,
	// and for retries that are up to 20 s apart.
	settleTimeout = 2 * time.Minute
	settleEvery   = time.Second
	// Minimum coverage of a run.
	minKills    = 8
	minAccepted = 300
)

type settings struct {
	Seed       uint64
	Operations int // planned total over all clients
}

// suite holds the state of one run.
type suite struct {
	settings
	out      io.Writer
	dir      string
	backend  *injector
	server   *devserver.Process
	temporal sdk.Client
	fleet    *fleet.Client
	clients  []*proxyClient
	accepted atomic.Int64
	kills    atomic.Int64
	streams  uint64
}

// random returns a new stream derived from the seed. Each component has its own, so its choices
// do not depend on the speed of the others.
func (w *suite) random() *rand.Rand {
	w.streams++
	return rand.New(rand.NewPCG(w.Seed, w.streams)) //nolint:gosec // it has to be the same again
}

// run plays one run and returns what was wrong.
func (w *suite) run(ctx context.Context) (result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := w.open(ctx); err != nil {
		return result{}, err
	}
	defer w.close()
	faultsDone := make(chan struct{})
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	failed := make(chan error, workers+1)
	for i := range workers {
		args := []string{roleWorker, w.server.Address, w.socket()}
		s := newSupervisor(i, w.dir, args, w.random(), &w.kills)
		background.Go(func() { failed <- s.run(ctx, faultsDone) })
	}
	sky := &simulator{backend: w.backend.backend, random: w.random(), disrupted: map[string]bool{}}
	background.Go(func() { sky.run(ctx, faultsDone) })
	if err := w.runFaultPhase(ctx, failed); err != nil {
		return result{}, err
	}
	return w.settle(ctx, faultsDone, failed)
}

// open starts the backend and the server, and makes the clients.
func (w *suite) open(ctx context.Context) (err error) {
	w.backend = newInjector(newBackend(), w.random())
	l, err := new(net.ListenConfig).Listen(ctx, "unix", w.socket())
	if err != nil {
		return err
	}
	served := &http.Server{Handler: remote.Handler(w.backend), ReadHeaderTimeout: time.Minute}
	go func() { _ = served.Serve(l) }()
	context.AfterFunc(ctx, func() { _ = served.Close() })
	if w.server, err = devserver.NewProcess(filepath.Join(w.dir, "temporal.db")); err != nil {
		return err
	}
	if err = w.server.Start(ctx); err != nil {
		return err
	}
	w.temporal, err = sdk.DialContext(ctx, sdk.Options{HostPort: w.server.Address, Logger: devserver.Quiet()})
	if err != nil {
		return errors.Join(err, w.server.End(os.Kill))
	}
	w.fleet = fleet.New(w.temporal, installation)
	for i := range proxies {
		w.clients = append(w.clients, &proxyClient{
			fleet: w.fleet, temporal: w.temporal, accepted: &w.accepted, expectation: expectation{Name: fmt.Sprintf("p%03d", i)},
		})
	}
	return nil
}

func (w *suite) close() {
	w.temporal.Close()
	_ = w.server.End(os.Kill)
}

func (w *suite) socket() string { return filepath.Join(w.dir, "backend") }

// runFaultPhase runs the clients during the faults. It returns once every started operation has
// been accepted.
func (w *suite) runFaultPhase(ctx context.Context, failed <-chan error) error {
	faultCtx, stopClients := context.WithCancel(ctx)
	defer stopClients()
	requestCtx, cancelRequests := context.WithTimeout(ctx, maxFaultPhase+settleTimeout)
	defer cancelRequests()
	var wg sync.WaitGroup
	for i, c := range w.clients {
		ops := script(c.expectation.Name, operationsFor(w.Operations, i), minFaultPhase, w.random())
		wg.Go(func() { c.run(requestCtx, faultCtx, ops) })
	}
	start := time.Now()
	err := w.restartServer(ctx, failed)
	for err == nil && !w.faultPhaseDone(time.Since(start)) {
		err = pause(ctx, settleEvery, failed)
	}
	if err != nil {
		cancelRequests()
	}
	stopClients()
	w.backend.heal()
	wg.Wait()
	return err
}

// faultPhaseDone reports whether the fault phase can end.
func (w *suite) faultPhaseDone(elapsed time.Duration) bool {
	enough := w.accepted.Load() >= min(minAccepted, int64(w.Operations)) && w.kills.Load() >= minKills &&
		len(w.backend.missing()) == 0
	return elapsed >= maxFaultPhase || elapsed >= minFaultPhase && enough
}

// operationsFor returns the i-th client's share of n operations.
func operationsFor(n, i int) int {
	each := n / proxies
	if i < n%proxies {
		each++
	}
	return each
}

// restartServer stops Temporal for the outage and restarts it on the same database.
func (w *suite) restartServer(ctx context.Context, failed <-chan error) error {
	random := w.random()
	var sig os.Signal = syscall.SIGTERM
	if random.IntN(2) == 0 {
		sig = syscall.SIGKILL
	}
	delay := earliestOutage + time.Duration(random.Int64N(int64(latestOutage-earliestOutage)))
	if err := pause(ctx, delay, failed); err != nil {
		return err
	}
	w.logf("stopping Temporal for %s (%s)", outage, sig)
	if err := w.server.End(sig); err != nil {
		return err
	}
	if err := pause(ctx, outage, failed); err != nil {
		return errors.Join(err, w.server.Start(ctx))
	}
	return w.server.Start(ctx)
}

// pause waits, unless something ends the run.
func pause(ctx context.Context, d time.Duration, failed <-chan error) error {
	select {
	case <-time.After(d):
		return nil
	case err := <-failed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// settle waits until nothing is wrong that time can mend, and that twice in a row.
func (w *suite) settle(ctx context.Context, faultsDone chan struct{}, failed <-chan error) (v result, err error) {
	close(faultsDone)
	w.logf("the storm is over; trouble: %s", w.backend)
	start := time.Now()
	for good := 0; good < 2; {
		if v, err = w.observe(ctx); err != nil {
			return v, err
		}
		if good++; !v.settled() {
			good = 0
		}
		if time.Since(start) > settleTimeout {
			w.logf("not settled within %s", settleTimeout)
			return v, nil
		}
		if err := pause(ctx, settleEvery, failed); err != nil {
			return v, err
		}
	}
	w.logf("settled after %s", time.Since(start).Round(time.Second))
	return v, nil
}

// observe evaluates the current state of the proxies and the backend.
func (w *suite) observe(ctx context.Context) (result, error) {
	e := observations{Proxies: map[string]v1.Proxy{}}
	for _, c := range w.clients {
		e.Expected = append(e.Expected, c.expectation)
		p, err := w.fleet.Get(ctx, namespace, c.expectation.Name)
		switch {
		case err == nil:
			e.Proxies[c.expectation.Name] = p
		case !errors.Is(err, fleet.ErrNotFound):
			return result{}, err
		}
	}
	e.Instances, e.Log = w.backend.snapshot()
	return evaluate(e), nil
}

func (w *suite) logf(format string, args ...any) { _, _ = fmt.Fprintf(w.out, format+"\n", args...) }
