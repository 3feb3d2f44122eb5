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
func (w *suite) killSteps() (all []killStep) {
	for n := range replicas {
		all = append(all,
			killStep{&w.workers, n, workerHost(n), defaultDowntime},
			killStep{&w.servers, replicas - 1 - n, serverHost(replicas - 1 - n), serverDowntime},
			killStep{&w.apis, n, apiHost(n), defaultDowntime})
	}
	return all
}

// killProcesses kills each process in turn while clients create, change and delete proxies.
func (w *suite) killProcesses(ctx context.Context) error {
	before := w.resourcesByKind()
	group, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	group.Go(func() error {
		return w.forAllClients(ctx, func(ctx context.Context, c *proxyClient) error { return c.churn(ctx, done) })
	})
	group.Go(func() error {
		defer close(done)
		for _, step := range w.killSteps() {
			if err := wait(ctx, killInterval); err != nil {
				return err
			}
			if err := w.killAndRestart(ctx, step); err != nil {
				return err
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	w.logf("kill phase ended: %d requests accepted; the slowest change or delete took %s", w.acceptedSoFar(),
		w.slowest.Round(time.Millisecond))
	w.logf("CPU time and memory: %s", formatUsage(before, w.resourcesByKind()))
	ctx = context.WithoutCancel(ctx)
	if err := w.settle(ctx, "after the kill phase"); err != nil {
		return err
	}
	for n := range replicas {
		var err error
		if w.toleratedFailures[n], err = w.logFailedTasks(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// killAndRestart runs one step. Requests must still be accepted while the process is down.
func (w *suite) killAndRestart(ctx context.Context, step killStep) error {
	p, before := step.processes[step.n], w.acceptedSoFar()
	if step.processes == &w.workers {
		if _, err := w.logFailedTasks(ctx, step.n); err != nil {
			return err
		}
	}
	if err := p.Kill(); err != nil {
		return err
	}
	w.Kills++
	if err := wait(ctx, step.downtime); err != nil {
		return err
	}
	served := w.acceptedSoFar() - before
	w.logf("killed %s; during %s of downtime %d requests were accepted", p.Name, step.downtime, served)
	if served == 0 {
		w.Gaps = append(w.Gaps, fmt.Sprintf("no request was accepted while %s was down", p.Name))
	}
	if step.processes != &w.servers {
		return w.startReady(ctx, p, step.host)
	}
	if err := p.Start(); err != nil {
		return err
	}
	return w.waitFor(ctx, startTimeout, p.Name+" listens", func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(step.host, strconv.Itoa(frontendPort)))
		if err != nil {
			return errors.Join(err, p.Alive())
		}
		return c.Close()
	})
}
