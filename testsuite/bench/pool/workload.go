package pool

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	poolflow "github.com/egressfleet/egressfleet/workflows/pool"
)

const (
	poolName = "bench"
	// pollInterval leaves most of the Visibility limit to the worker.
	pollInterval = 500 * time.Millisecond
	waitTimeout  = 10 * time.Minute
)

var workflowID = poolflow.WorkflowID(livefleet.Namespace, poolName)

// spec returns the Pool's spec. A short drain shortens the rotation. The FirstHealthy deadline is
// a day, because its expiry causes a poll that is not part of the steady state.
func (fx *fixture) spec() v1.PoolSpec {
	return v1.PoolSpec{Replicas: &fx.size, Template: v1.PoolTemplate{Spec: v1.ProxySpec{
		Provider: livefleet.Provider, Port: 3128, DrainTimeout: "1s", Deadlines: v1.Deadlines{FirstHealthy: "24h"},
	}}}
}

// applyPool returns the times until all members are ready, and until the Pool reports it.
func (fx *fixture) applyPool(ctx context.Context) (ready, settled float64, err error) {
	start := time.Now()
	p := v1.Pool{Metadata: v1.Metadata{Namespace: livefleet.Namespace, Name: poolName}, Spec: fx.spec()}
	if fx.pool, _, err = fx.ApplyPool(ctx, p, fleet.Request{}); err != nil {
		return 0, 0, err
	}
	if err := fx.awaitReady(ctx); err != nil {
		return 0, 0, err
	}
	ready = time.Since(start).Seconds()
	if err := fx.awaitSettled(ctx); err != nil {
		return 0, 0, err
	}
	return ready, time.Since(start).Seconds(), fx.checkInstances(fx.size)
}

// rotate returns the time until every member is replaced and the old ones are gone.
func (fx *fixture) rotate(ctx context.Context) (seconds float64, err error) {
	seconds, err = runner.Timed(func() error {
		if _, err := fx.RotatePool(ctx, livefleet.Namespace, poolName, "bench", fleet.Request{}); err != nil {
			return err
		}
		return fx.awaitSettled(ctx)
	})
	if err != nil {
		return 0, err
	}
	return seconds, fx.checkInstances(2 * fx.size)
}

// renew makes the Pool continue as new, which puts its whole state into one payload.
func (fx *fixture) renew(ctx context.Context) error {
	run := fx.Temporal.GetWorkflow(ctx, workflowID, "").GetRunID()
	if err := fx.Temporal.SignalWorkflow(ctx, workflowID, run, poolflow.SignalRenew, nil); err != nil {
		return err
	}
	return poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
		d, err := fx.Temporal.DescribeWorkflow(ctx, workflowID, run)
		if err == nil && d.Status != enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW {
			return fmt.Errorf("run %s is %s", run, d.Status)
		}
		return err
	})
}

// checkInstances confirms the Pool's status with the backend.
func (fx *fixture) checkInstances(wantCreated int) error {
	created := map[string]bool{}
	for _, req := range fx.backend.Requests() {
		created[req.UID] = true
	}
	if n := len(fx.backend.Instances()); n != fx.size || len(created) != wantCreated {
		return fmt.Errorf("the backend has %d instances of %d created, want %d of %d", n, len(created), fx.size, wantCreated)
	}
	return nil
}

// checkProbed confirms that every proxy has passed a probe, because ProxyHealthy is also true for
// one that needs none.
func (fx *fixture) checkProbed(ctx context.Context) error {
	all, err := fx.List(ctx, livefleet.Namespace)
	for _, p := range all {
		if p.Status.Healthy == nil || !*p.Status.Healthy {
			return fmt.Errorf("%s was counted as ready without passing a probe", p.Metadata.Name)
		}
	}
	return err
}

// awaitReady waits until every proxy has passed its first probe.
func (fx *fixture) awaitReady(ctx context.Context) error {
	request := &workflowservice.CountWorkflowExecutionsRequest{Query: livefleet.ActiveQuery + " AND ProxyHealthy = true"}
	return poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
		n, err := fx.Temporal.CountWorkflow(ctx, request)
		if err == nil && int(n.GetCount()) != fx.size {
			return fmt.Errorf("%d of %d proxies are ready", n.GetCount(), fx.size)
		}
		return err
	})
}

// awaitSettled waits until the Pool has exactly its replicas, all ready.
func (fx *fixture) awaitSettled(ctx context.Context) error {
	return poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
		p, err := fx.GetPool(ctx, livefleet.Namespace, poolName)
		s := p.Status
		if err == nil && (!p.Settled() || s.ReadyReplicas != fx.size || s.Replicas+s.DeletingReplicas != fx.size) {
			return fmt.Errorf("the Pool has not settled: %+v", s)
		}
		return err
	})
}
