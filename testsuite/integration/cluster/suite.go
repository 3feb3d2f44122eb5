//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	sdk "go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	proxies  = 200
	replicas = 2 // of the Temporal server, the worker and the API
	seed     = 7

	startTimeout = time.Minute
	// These timeouts allow for a busy two-core machine.
	acceptTimeout = 3 * time.Minute
	settleTimeout = 4 * time.Minute
	pollInterval  = time.Second
)

// suite holds the state of one run.
type suite struct {
	out   io.Writer
	start time.Time
	dir   string // logs and configuration
	root  string // module root

	cloud             *gcefake.Server
	database          *database
	servers           [replicas]*program.Program
	workers, apis     [replicas]*program.Program
	temporal          sdk.Client
	fleet             *fleet.Client
	clients           []*proxyClient
	toleratedFailures [replicas]int // workflow tasks that the current workers failed during the kill phase

	mu       sync.Mutex
	accepted int
	slowest  time.Duration // longest time to accept a change or delete, including retries
	observations
}

// binPath returns the path of a program in the module's bin directory.
func (s *suite) binPath(name string) string { return filepath.Join(s.root, "bin", name) }

// run starts the cluster and runs all phases.
func (s *suite) run(ctx context.Context) (o observations, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.root, err = devserver.Root(); err != nil {
		return o, err
	}
	for n := range proxies {
		s.clients = append(s.clients, newProxyClient(s, n))
	}
	s.Proxies = proxies
	for _, open := range []func(context.Context) error{s.openCloud, s.openDatabase, s.openServers, s.openFleet} {
		if err := open(ctx); err != nil {
			return o, err
		}
	}
	s.logf("two Temporal servers, two workers and two APIs are up")
	if err := s.runPhases(ctx); err != nil {
		return o, err
	}
	s.History = s.cloud.History()
	for _, i := range s.cloud.Instances() {
		s.Leaked = append(s.Leaked, i.GetSelfLink())
	}
	return s.observations, nil
}

// runPhases runs the phases in order, then checks that no process has crashed.
func (s *suite) runPhases(ctx context.Context) error {
	for _, phase := range []func(context.Context) error{
		s.killProcesses, s.roll, s.measureIdle, s.listPauses, s.restoreBackup, s.loseDatabase, s.deleteAll,
	} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return s.alive()
}

// listPauses checks that PostgreSQL accepts the query for pauses. An API would only log its failure.
func (s *suite) listPauses(ctx context.Context) error {
	pauses, err := fleet.Pauses(ctx, s.fleet)
	if err != nil {
		return fmt.Errorf("listing the pauses: %w", err)
	}
	if len(pauses) > 0 {
		return fmt.Errorf("nothing has been paused, but the fleet lists %v", pauses)
	}
	return nil
}

// alive returns an error for each process that has exited unexpectedly.
func (s *suite) alive() error {
	errs := []error{s.database.Alive()}
	for n := range replicas {
		errs = append(errs, s.servers[n].Alive(), s.workers[n].Alive(), s.apis[n].Alive())
	}
	return errors.Join(errs...)
}

// clientAction is a method expression, such as (*proxyClient).create.
type clientAction func(*proxyClient, context.Context) error

// forAllClients calls do for every client concurrently.
func (s *suite) forAllClients(ctx context.Context, do clientAction) error {
	return forEach(ctx, s.clients, do)
}

func forEach(ctx context.Context, clients []*proxyClient, do clientAction) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		group.Go(func() error { return do(c, ctx) })
	}
	return group.Wait()
}

// accept counts an accepted request. It ignores the latency of a create, which includes waiting
// for the previous proxy's deletion.
func (s *suite) accept(op string, latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted++
	if op != "create" {
		s.slowest = max(s.slowest, latency)
	}
}

func (s *suite) acceptedSoFar() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// settle waits until the fleet meets all expectations, and records the mismatches on timeout.
func (s *suite) settle(ctx context.Context, phase string) error {
	start := time.Now()
	for {
		mismatches, err := s.mismatches(ctx)
		if err == nil && len(mismatches) == 0 {
			s.logf("%s: settled in %s", phase, time.Since(start).Round(time.Second))
			return nil
		}
		if err == nil && time.Since(start) > settleTimeout {
			for _, line := range mismatches {
				s.Mismatches = append(s.Mismatches, phase+": "+line)
			}
			return nil
		}
		if time.Since(start) > settleTimeout {
			return fmt.Errorf("%s: %w", phase, err)
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// mismatches compares the expectations with each API's list and discovery output, and with the
// backend.
func (s *suite) mismatches(ctx context.Context) (lines []string, err error) {
	var expectations []expectation
	for _, c := range s.clients {
		expectations = append(expectations, c.expectation)
	}
	var instances []string
	for _, i := range s.cloud.Instances() {
		instances = append(instances, i.GetName())
	}
	for n := range replicas {
		listed, err := s.listProxies(ctx, n)
		if err != nil {
			return nil, err
		}
		discovery := "http://" + apiHost(n) + ":8080/v1/discovery?format=txt"
		_, text, err := send(ctx, request{Method: http.MethodGet, URL: discovery})
		if err != nil {
			return nil, err
		}
		found := compare(expectations, listed, instances)
		if served := strings.Count(text, "\n"); len(found) == 0 && served != len(listed) {
			found = append(found, fmt.Sprintf("discovery returns %d of %d proxies", served, len(listed)))
		}
		lines = append(lines, found...)
	}
	slices.Sort(lines)
	return slices.Compact(lines), nil
}

// listProxies returns the proxies listed by API n.
func (s *suite) listProxies(ctx context.Context, n int) ([]v1.Proxy, error) {
	var list struct{ Items []v1.Proxy }
	_, text, err := send(ctx, request{Method: http.MethodGet, URL: "http://" + apiHost(n) + ":8080/v1/proxies"})
	if err != nil {
		return nil, err
	}
	return list.Items, json.Unmarshal([]byte(text), &list)
}

// waitFor polls check until it succeeds, or reports that a process has exited.
func waitFor(ctx context.Context, timeout time.Duration, condition string, check func(context.Context) error) error {
	err := poll.Until(ctx, timeout, pollInterval/5, func(ctx context.Context) error {
		err := check(ctx)
		if errors.Is(err, program.ErrExited) {
			return poll.Abort(err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("waiting until %s: %w", condition, err)
	}
	return nil
}

func (s *suite) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(s.out, "%4ds "+format+"\n", append([]any{int(time.Since(s.start).Seconds())}, args...)...)
}
