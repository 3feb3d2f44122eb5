//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/api/workflowservice/v1"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// builds lists the build IDs to roll to. The workers start unversioned.
func builds() []string { return []string{"v1", "v2"} }

func newest() string { return builds()[len(builds())-1] }

// roll upgrades the workers to each build in turn while every proxy changes.
func (s *suite) roll(ctx context.Context) error {
	for _, build := range builds() {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error {
			return s.forAllClients(ctx, (*proxyClient).changeAfterPause)
		})
		group.Go(func() error { return s.rollTo(ctx, build) })
		if err := group.Wait(); err != nil {
			return err
		}
		if err := s.settle(context.WithoutCancel(ctx), "after the roll to "+build); err != nil {
			return err
		}
	}
	return s.migrateAll(ctx, newest())
}

// rollTo restarts the workers one at a time with a new build. The build becomes current once the
// first worker is ready; until then the other worker handles all tasks.
func (s *suite) rollTo(ctx context.Context, build string) error {
	for n, p := range s.workers {
		if err := s.recordFailedTasks(ctx, n); err != nil {
			return err
		}
		elapsed, err := p.Stop()
		if err != nil {
			return err
		}
		p.Argv = append(p.Argv[:3:3], "--deployment-name", deployment, "--deployment-build", build)
		if err := startReady(ctx, p, workerHost(n)); err != nil {
			return err
		}
		s.logf("%s exited %s after SIGTERM and restarted as build %s", p.Name, elapsed.Round(time.Millisecond), build)
		if n > 0 {
			continue
		}
		if err := s.makeCurrent(ctx, build); err != nil {
			return err
		}
		s.logf("build %s is current", build)
	}
	return nil
}

// makeCurrent routes tasks to a build. It retries because Temporal registers a version after its
// first poll, in a system workflow that is slow shortly after server kills.
func (s *suite) makeCurrent(ctx context.Context, build string) error {
	return waitFor(ctx, settleTimeout, "build "+build+" is current", func(ctx context.Context) error {
		return s.cli(ctx, "worker", "deployment", "set-current-version", "--deployment-name", deployment,
			"--build-id", build, "--yes")
	})
}

// migrateAll makes every proxy continue as new and waits until all run on build.
func (s *suite) migrateAll(ctx context.Context, build string) error {
	for _, c := range s.clients {
		id := proxy.WorkflowID("default", c.expectation.Name)
		if err := s.temporal.SignalWorkflow(ctx, id, "", proxy.SignalHint, proxy.Hint{Renew: true}); err != nil {
			return err
		}
	}
	query := fmt.Sprintf("WorkflowType = '%s' AND ExecutionStatus = 'Running' AND "+
		"TemporalWorkerDeploymentVersion = '%s:%s' AND TemporalWorkflowVersioningBehavior = 'AutoUpgrade'",
		proxy.WorkflowType, deployment, build)
	err := waitFor(ctx, settleTimeout, "all proxies move to build "+build, func(ctx context.Context) error {
		counted, err := s.temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{Query: query})
		if err == nil && counted.GetCount() != proxies {
			err = fmt.Errorf("%d of %d have moved", counted.GetCount(), proxies)
		}
		return err
	})
	if err != nil {
		return err
	}
	s.logf("all workflows run on build %s", build)
	return s.settle(ctx, "after all moved to "+build)
}
