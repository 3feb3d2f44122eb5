// Package poolrollouts is the "pool" chaos scenario. Eight Pools change their template, rotate,
// grow or shrink. Three more lose one of their two providers, which later returns. All are then
// deleted, and the workers and Temporal are killed in each of these phases. The backend's record must
// show no duplicate, no leak, no breach of a rollout budget and no Pool that stayed short.
//
// An instance counts as ready from the first connection to its port until one drainTimeout before its delete call. An
// instance that died with its provider counts against the surge on that provider only.
package poolrollouts

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"go.temporal.io/api/enums/v1"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/workflows/pool"
)

// settleTimeout allows for the timeouts after which Temporal retries the tasks of a killed worker.
const settleTimeout = 3 * time.Minute

// suite holds the state of one run.
type suite struct {
	*scenario.Env
	observations

	backend *backend
	socket  string
	workers []*scenario.WorkerProcess
}

// Run runs the scenario. It requires Scenario.RestartsServer.
func Run(ctx context.Context, env *scenario.Env) (_ scenario.Report, err error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	s := &suite{Env: env, observations: observations{
		Rollouts: plan(), RolloutFaults: rolloutFaults(),
		LossFaults: phaseFaults(), ReturnFaults: phaseFaults(), DeletionFaults: phaseFaults(),
	}}
	if s.backend, err = newBackend(ctx, abort); err != nil {
		return scenario.Report{}, err
	}
	defer s.backend.close()
	defer s.killWorkers()
	for _, phase := range []func(context.Context) error{
		s.serveProviders, s.restartWorkers, s.createPools, s.rollOut,
		s.loseProvider, s.awaitStuckDeletes, s.restoreProvider, s.deletePools,
	} {
		if err := phase(ctx); err != nil {
			return scenario.Report{}, errors.Join(err, context.Cause(ctx))
		}
	}
	s.Record = s.backend.record()
	return s.report(), nil
}

func (s *suite) serveProviders(ctx context.Context) error {
	s.socket = filepath.Join(s.Dir, "backend")
	for _, name := range []string{scenario.RemoteProvider, survivingProvider, lostProvider} {
		_, err := scenario.Serve(ctx, "unix", scenario.SocketOf(s.socket, name), remote.Handler(provider{s.backend, name}))
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *suite) createPools(ctx context.Context) error {
	err := s.forEachPool(ctx, func(ctx context.Context, r rollout) error {
		_, _, err := s.Fleet.ApplyPool(ctx, r.document(oldImage, s.backend.port), fleet.Request{ID: "create"})
		return err
	})
	if err != nil {
		return err
	}
	var pending []string
	ok, err := s.Settle(ctx, "all Pools ready", settleTimeout, func() (bool, error) {
		pending = s.unsettled(ctx)
		return len(pending) == 0, nil
	})
	if err == nil && !ok {
		return fmt.Errorf("the Pools did not start: %v", pending)
	}
	return err
}

func (s *suite) rollOut(ctx context.Context) error {
	for n := range s.Rollouts {
		s.Rollouts[n].Requested = time.Now()
	}
	if err := s.forEachPool(ctx, s.request); err != nil {
		return err
	}
	err := s.inject(ctx, s.RolloutFaults, func(f fault) bool { return f.due(s.Rollouts, s.backend.record()) })
	if err != nil {
		return err
	}
	_, err = s.Settle(ctx, "all rollouts finished", settleTimeout, func() (bool, error) {
		s.Unsettled = s.unsettled(ctx)
		all, now := s.backend.record(), time.Now()
		running := slices.ContainsFunc(s.Rollouts, func(r rollout) bool { return r.running(all, now) })
		return !running && len(s.Unsettled) == 0, nil
	})
	return err
}

// request starts a rollout. It is safe to retry.
func (s *suite) request(ctx context.Context, r rollout) (err error) {
	req := fleet.Request{ID: string(r.Change)}
	switch r.Change {
	case changeTemplate:
		_, _, err = s.Fleet.ApplyPool(ctx, r.document(newImage, s.backend.port), req)
	case changeRotate:
		_, err = s.Fleet.RotatePool(ctx, scenario.Namespace, r.Pool, "chaos", req)
	case changeScale:
		_, err = s.Fleet.ScalePool(ctx, scenario.Namespace, r.Pool, v1.Scale{Replicas: &r.To}, req)
	case changeOutage: // it must cope without a request
	}
	return err
}

func (s *suite) deletePools(ctx context.Context) error {
	s.Deleted = time.Now()
	err := s.forEachPool(ctx, func(ctx context.Context, r rollout) error {
		_, err := s.Fleet.DeletePool(ctx, scenario.Namespace, r.Pool, v1.Deletion{Reason: "chaos"}, fleet.Request{})
		return err
	})
	if err != nil {
		return err
	}
	err = s.inject(ctx, s.DeletionFaults, func(fault) bool {
		return slices.ContainsFunc(s.backend.record(), func(i instance) bool { return i.Deleting.After(s.Deleted) })
	})
	if err != nil {
		return err
	}
	_, err = s.Settle(ctx, "all Pools deleted", settleTimeout, func() (bool, error) {
		return s.recordCompletions(ctx), nil
	})
	s.OpenMembers = s.openMembers(ctx)
	return err
}

func (s *suite) forEachPool(ctx context.Context, request func(context.Context, rollout) error) error {
	return scenario.ForEach(ctx, len(s.Rollouts), settleTimeout, func(ctx context.Context, n int) error {
		return request(ctx, s.Rollouts[n])
	})
}

// unsettled describes the Pools for which a client would still wait.
func (s *suite) unsettled(ctx context.Context) (pending []string) {
	for _, r := range s.Rollouts {
		switch p, err := s.Fleet.GetPool(ctx, scenario.Namespace, r.Pool); {
		case err != nil:
			pending = append(pending, fmt.Sprintf("%s: %v", r.Pool, err))
		case !p.Settled() || p.Status.ReadyReplicas != p.Spec.Size():
			pending = append(pending, fmt.Sprintf("%s is %+v", r.Pool, p.Status))
		}
	}
	return pending
}

// recordCompletions reports whether the workflow of every Pool has completed.
func (s *suite) recordCompletions(ctx context.Context) bool {
	for n, r := range s.Rollouts {
		d, err := s.Temporal.DescribeWorkflow(ctx, pool.WorkflowID(scenario.Namespace, r.Pool), "")
		if err == nil && d.Status == enums.WORKFLOW_EXECUTION_STATUS_COMPLETED {
			s.Rollouts[n].Completed = d.RawResponse.GetWorkflowExecutionInfo().GetCloseTime().AsTime()
		}
	}
	return !slices.ContainsFunc(s.Rollouts, func(r rollout) bool { return r.Completed.IsZero() })
}

// openMembers returns the members that have had an instance and are not known to be gone.
func (s *suite) openMembers(ctx context.Context) (names []string) {
	for _, i := range s.backend.record() {
		if _, err := s.Fleet.Get(ctx, scenario.Namespace, i.Member); !errors.Is(err, fleet.ErrNotFound) {
			names = append(names, i.Member)
		}
	}
	return names
}
