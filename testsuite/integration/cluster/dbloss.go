//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// loseDatabase drops Temporal's databases while the instances keep running, then recovers the
// proxies from the instances' marks.
func (w *suite) loseDatabase(ctx context.Context) error {
	before, err := w.listProxies(ctx, 0)
	if err != nil {
		return err
	}
	historyLen := len(w.cloud.History())
	if err := w.killServers(); err != nil {
		return err
	}
	if err := w.database.drop(ctx); err != nil {
		return err
	}
	w.logf("dropped Temporal's databases")
	if err := w.rebuild(ctx); err != nil {
		return err
	}
	if err := w.collect(ctx); err != nil {
		return err
	}
	if err := w.adopt(ctx, before); err != nil {
		return err
	}
	for _, h := range w.cloud.History()[historyLen:] {
		w.Touched = append(w.Touched, describeEvent(h))
	}
	return nil
}

func (w *suite) killServers() error {
	for _, s := range w.servers {
		if err := s.Kill(); err != nil {
			return err
		}
	}
	return nil
}

func describeEvent(h gcefake.Happening) string {
	action := "deleted"
	if h.Came {
		action = "created"
	}
	return fmt.Sprintf("%s/%s was %s", h.Zone, h.Name, action)
}

// rebuild follows the runbook: stop the fleet, create new databases and restart. The current
// build was stored in the old database, so it is set again.
func (w *suite) rebuild(ctx context.Context) error {
	if err := w.stopFleet(ctx); err != nil {
		return err
	}
	if err := w.database.create(ctx); err != nil {
		return err
	}
	if err := w.startServers(ctx); err != nil {
		return err
	}
	if err := w.startFleet(ctx); err != nil {
		return err
	}
	if err := w.makeCurrent(ctx, newest()); err != nil {
		return err
	}
	w.logf("restarted with new databases")
	return nil
}

// stopFleet records failed workflow tasks, then stops the workers and APIs gracefully.
func (w *suite) stopFleet(ctx context.Context) error {
	var group errgroup.Group
	for n := range replicas {
		if err := w.recordFailedTasks(ctx, n); err != nil {
			return err
		}
		for _, p := range []*program.Program{w.workers[n], w.apis[n]} {
			group.Go(func() error {
				_, err := p.Stop()
				return err
			})
		}
	}
	return group.Wait()
}

// anyAge is a minimum age that makes GC consider this run's instances, which are only minutes
// old.
const anyAge = time.Millisecond

// collect runs GC, which must examine every instance and delete none.
func (w *suite) collect(ctx context.Context) error {
	var r gc.Result
	if err := w.fleet.RunSweep(ctx, fleet.OrphanGC(), gc.Input{MinAge: anyAge}, &r); err != nil {
		return fmt.Errorf("orphan collection: %w", err)
	}
	uncertain := 0
	for _, s := range r.Sweeps {
		if s.Fault != nil {
			return fmt.Errorf("orphan collection of %s: %s", s.Provider, s.Fault.Text)
		}
		w.Collected += s.Deleted
		uncertain += s.Doubts
	}
	if uncertain != proxies {
		w.Gaps = append(w.Gaps, fmt.Sprintf("GC was uncertain about %d of %d instances", uncertain, proxies))
	}
	w.logf("GC was uncertain about %d instances and deleted %d", uncertain, w.Collected)
	return nil
}

// deleteAll deletes all proxies and waits until the backend is empty.
func (w *suite) deleteAll(ctx context.Context) error {
	if err := w.forAllClients(ctx, func(ctx context.Context, c *proxyClient) error { return c.remove(ctx) }); err != nil {
		return err
	}
	if err := w.settle(ctx, "after all were deleted"); err != nil {
		return err
	}
	for n := range replicas {
		if err := w.recordFailedTasks(ctx, n); err != nil {
			return err
		}
	}
	w.logf("workers with failed workflow tasks after the kill phase: %d", len(w.FailedTasks))
	return nil
}
