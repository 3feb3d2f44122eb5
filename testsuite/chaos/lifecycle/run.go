// Package lifecycle is the chaos scenario for the Proxy workflow. Clients create, change,
// replace, hold and delete proxies while workers are killed, Temporal restarts and provider
// calls fail. No instance may be duplicated or leaked, and no accepted operation may be lost.
//
// CHAOS_SEED repeats the plan of a run, and CHAOS_OPERATIONS sets the number of operations.
package lifecycle

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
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
	// Minimum coverage of a run.
	minKills    = 8
	minAccepted = 300
)

// suite holds the state of one run.
type suite struct {
	*scenario.Env
	settings
	backend  *injector
	clients  []*proxyClient
	accepted atomic.Int64
	kills    atomic.Int64
	streams  uint64
}

// random returns a new stream derived from the seed. Each component has its own, so its choices
// do not depend on the speed of the others.
func (s *suite) random() *rand.Rand {
	s.streams++
	return rand.New(rand.NewPCG(s.Seed, s.streams)) //nolint:gosec // runs must be reproducible
}

// Run runs the scenario. It requires Scenario.RestartsServer.
func Run(ctx context.Context, env *scenario.Env) (_ scenario.Report, err error) {
	s := &suite{Env: env}
	if s.settings, err = parseSettings(os.Getenv); err != nil {
		return scenario.Report{}, err
	}
	s.Logf("repeat this plan with %s=%d %s=%d", envSeed, s.Seed, envOperations, s.Operations)
	s.backend = newInjector(newBackend(), s.random())
	socket, err := scenario.Serve(ctx, "unix", filepath.Join(s.Dir, "backend"), remote.Handler(s.backend))
	if err != nil {
		return scenario.Report{}, err
	}
	for i := range proxies {
		s.clients = append(s.clients, &proxyClient{
			fleet: s.Fleet, temporal: s.Temporal, accepted: &s.accepted, expectation: expectation{Name: scenario.ProxyName(i)},
		})
	}

	var background sync.WaitGroup
	defer background.Wait()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	faultsDone := make(chan struct{})
	for i := range workers {
		start := func() (*scenario.WorkerProcess, error) { return s.StartWorkerProcess(i, socket) }
		sup := &supervisor{start: start, random: s.random(), kills: &s.kills}
		background.Go(func() { abort(sup.run(ctx, faultsDone)) })
	}
	sim := &simulator{backend: s.backend.backend, random: s.random(), disrupted: map[string]bool{}}
	background.Go(func() { sim.run(ctx, faultsDone) })

	if err := s.runFaultPhase(ctx); err != nil {
		return scenario.Report{}, errors.Join(err, context.Cause(ctx))
	}
	close(faultsDone)
	s.Logf("fault phase ended; injected: %s", s.backend)
	res, err := s.finalResult(ctx)
	if err != nil {
		err = errors.Join(err, context.Cause(ctx))
	}
	return s.report(res), err
}

// runFaultPhase runs the clients during the faults. It returns once every started operation has
// been accepted.
func (s *suite) runFaultPhase(ctx context.Context) error {
	faultCtx, stopClients := context.WithCancel(ctx)
	defer stopClients()
	requestCtx, cancelRequests := context.WithTimeout(ctx, maxFaultPhase+settleTimeout)
	defer cancelRequests()
	var wg sync.WaitGroup
	for i, c := range s.clients {
		ops := script(c.expectation.Name, operationsFor(s.Operations, i), minFaultPhase, s.random())
		wg.Go(func() { c.run(requestCtx, faultCtx, ops) })
	}
	start := time.Now()
	err := s.restartServer(ctx)
	for err == nil && !s.faultPhaseDone(time.Since(start)) {
		err = sleep.For(ctx, scenario.PollInterval)
	}
	if err != nil {
		cancelRequests()
	}
	stopClients()
	s.backend.heal()
	wg.Wait()
	return err
}

// faultPhaseDone reports whether the fault phase can end.
func (s *suite) faultPhaseDone(elapsed time.Duration) bool {
	return elapsed >= maxFaultPhase || elapsed >= minFaultPhase && len(s.coverageGaps()) == 0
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
func (s *suite) restartServer(ctx context.Context) error {
	random := s.random()
	var sig os.Signal = syscall.SIGTERM
	if random.IntN(2) == 0 {
		sig = syscall.SIGKILL
	}
	delay := earliestOutage + time.Duration(random.Int64N(int64(latestOutage-earliestOutage)))
	if err := sleep.For(ctx, delay); err != nil {
		return err
	}
	s.Logf("stopping Temporal for %s (%s)", outage, sig)
	if err := s.Server.Stop(sig); err != nil {
		return err
	}
	if err := sleep.For(ctx, outage); err != nil {
		return err
	}
	return s.Server.Start(ctx)
}

// finalResult returns the last result once two in a row are settled, or at the timeout.
func (s *suite) finalResult(ctx context.Context) (res result, err error) {
	streak := 0
	_, err = s.Settle(ctx, "settled", settleTimeout, func() (_ bool, err error) {
		res, err = s.observe(ctx)
		if streak++; !res.settled() {
			streak = 0
		}
		return streak == 2, err
	})
	return res, err
}

// observe evaluates the current state of the proxies and the backend.
func (s *suite) observe(ctx context.Context) (result, error) {
	o := observations{Proxies: map[string]v1.Proxy{}}
	for _, c := range s.clients {
		o.Expected = append(o.Expected, c.expectation)
		p, err := s.Fleet.Get(ctx, scenario.Namespace, c.expectation.Name)
		switch {
		case err == nil:
			o.Proxies[c.expectation.Name] = p
		case !errors.Is(err, fleet.ErrNotFound):
			return result{}, err
		}
	}
	o.Instances, o.Log = s.backend.snapshot()
	return evaluate(o), nil
}
