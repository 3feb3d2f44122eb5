//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// loseDatabase drops Temporal's databases while the instances keep running, then recovers the
// proxies from the instances' marks.
func (s *suite) loseDatabase(ctx context.Context) error {
	before, err := s.listProxies(ctx, 0)
	if err != nil {
		return err
	}
	historyLen := len(s.cloud.History())
	if err := s.killServers(); err != nil {
		return err
	}
	if err := s.database.drop(ctx); err != nil {
		return err
	}
	s.logf("dropped Temporal's databases")
	if err := s.rebuild(ctx); err != nil {
		return err
	}
	if err := s.collect(ctx); err != nil {
		return err
	}
	if err := s.adopt(ctx, before); err != nil {
		return err
	}
	for _, h := range s.cloud.History()[historyLen:] {
		s.Touched = append(s.Touched, describeEvent(h))
	}
	return nil
}

func (s *suite) killServers() error {
	for _, server := range s.servers {
		if err := server.Kill(); err != nil {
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
func (s *suite) rebuild(ctx context.Context) error {
	if err := s.stopFleet(ctx); err != nil {
		return err
	}
	if err := s.database.create(ctx); err != nil {
		return err
	}
	if err := s.startServers(ctx); err != nil {
		return err
	}
	if err := s.startFleet(ctx); err != nil {
		return err
	}
	if err := s.makeCurrent(ctx, newest()); err != nil {
		return err
	}
	s.logf("restarted with new databases")
	return nil
}

// stopFleet records failed workflow tasks, then stops the workers and APIs gracefully.
func (s *suite) stopFleet(ctx context.Context) error {
	var group errgroup.Group
	for n := range replicas {
		if err := s.recordFailedTasks(ctx, n); err != nil {
			return err
		}
		for _, p := range []*program.Program{s.workers[n], s.apis[n]} {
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
func (s *suite) collect(ctx context.Context) error {
	var r gc.Result
	if err := s.fleet.RunSweep(ctx, schedules.OrphanGC(), gc.Input{MinAge: anyAge}, &r); err != nil {
		return fmt.Errorf("orphan collection: %w", err)
	}
	uncertain := 0
	for _, sweep := range r.Sweeps {
		if sweep.Fault != nil {
			return fmt.Errorf("orphan collection of %s: %s", sweep.Provider, sweep.Fault.Text)
		}
		s.Collected += sweep.Deleted
		uncertain += sweep.Uncertain
	}
	if uncertain != proxies {
		s.Gaps = append(s.Gaps, fmt.Sprintf("GC was uncertain about %d of %d instances", uncertain, proxies))
	}
	s.logf("GC was uncertain about %d instances and deleted %d", uncertain, s.Collected)
	return nil
}

// deleteAll deletes all proxies and waits until the backend is empty.
func (s *suite) deleteAll(ctx context.Context) error {
	if err := s.forAllClients(ctx, (*proxyClient).remove); err != nil {
		return err
	}
	if err := s.settle(ctx, "after all were deleted"); err != nil {
		return err
	}
	for n := range replicas {
		if err := s.recordFailedTasks(ctx, n); err != nil {
			return err
		}
	}
	s.logf("workers with failed workflow tasks after the kill phase: %d", len(s.FailedTasks))
	return nil
}
