//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// killStep names a process to kill and how long it stays down.
type killStep struct {
	processes *[replicas]*program.Program
	n         int
	host      string
	downtime  time.Duration
}

const (
	// killInterval is the time between a restart and the next kill.
	killInterval = 4 * time.Second
	// serverDowntime is long enough for the other server to take over the shards.
	serverDowntime, defaultDowntime = 15 * time.Second, 5 * time.Second
)

// killSteps kills one replica of each process, then the other.
func (s *suite) killSteps() (all []killStep) {
	for n := range replicas {
		all = append(all,
			killStep{&s.workers, n, workerHost(n), defaultDowntime},
			killStep{&s.servers, replicas - 1 - n, serverHost(replicas - 1 - n), serverDowntime},
			killStep{&s.apis, n, apiHost(n), defaultDowntime})
	}
	return all
}

// killProcesses kills each process in turn while clients create, change and delete proxies.
func (s *suite) killProcesses(ctx context.Context) error {
	before := s.resourcesByKind()
	group, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	group.Go(func() error {
		return s.forAllClients(ctx, func(c *proxyClient, ctx context.Context) error { return c.churn(ctx, done) })
	})
	group.Go(func() error {
		defer close(done)
		for _, step := range s.killSteps() {
			if err := sleep.For(ctx, killInterval); err != nil {
				return err
			}
			if err := s.killAndRestart(ctx, step); err != nil {
				return err
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	s.logf("kill phase ended: %d requests accepted; the slowest change or delete took %s", s.acceptedSoFar(),
		s.slowest.Round(time.Millisecond))
	s.logf("CPU time and memory: %s", formatUsage(before, s.resourcesByKind()))
	ctx = context.WithoutCancel(ctx)
	if err := s.settle(ctx, "after the kill phase"); err != nil {
		return err
	}
	for n := range replicas {
		var err error
		if s.toleratedFailures[n], err = s.logFailedTasks(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// killAndRestart runs one step. Requests must still be accepted while the process is down.
func (s *suite) killAndRestart(ctx context.Context, step killStep) error {
	p, before := step.processes[step.n], s.acceptedSoFar()
	if step.processes == &s.workers {
		if _, err := s.logFailedTasks(ctx, step.n); err != nil {
			return err
		}
	}
	if err := p.Kill(); err != nil {
		return err
	}
	s.Kills++
	if err := sleep.For(ctx, step.downtime); err != nil {
		return err
	}
	served := s.acceptedSoFar() - before
	s.logf("killed %s; during %s of downtime %d requests were accepted", p.Name, step.downtime, served)
	if served == 0 {
		s.Gaps = append(s.Gaps, fmt.Sprintf("no request was accepted while %s was down", p.Name))
	}
	if step.processes != &s.servers {
		return startReady(ctx, p, step.host)
	}
	if err := p.Start(); err != nil {
		return err
	}
	return waitFor(ctx, startTimeout, p.Name+" listens", func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(step.host, strconv.Itoa(frontendPort)))
		if err != nil {
			return errors.Join(err, p.Alive())
		}
		return c.Close()
	})
}
