package cost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"golang.org/x/sync/errgroup"
)

// The baseline is the obvious design: one workflow per proxy, with a timer and a Get every two
// minutes, and a timer and a probe every minute.
const (
	naiveQueue = "naive-twin"
	naiveCycle = 2 * time.Minute // in production: one Get and two probes
	naivePoll  = 4 * time.Second // the shortened cycle
	maxNaive   = 100
	// naiveCycles is the difference between a long and a short run. Subtracting them removes the
	// cost of starting and completing.
	naiveCycles = 5
)

// naiveWorkflow runs the given number of cycles. Its activities are no-ops, which cost the
// server as much as real ones.
func naiveWorkflow(ctx workflow.Context, cycles int) error {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: time.Minute})
	probes := workflow.NewWaitGroup(ctx)
	var probeErr error
	probes.Add(1)
	workflow.Go(ctx, func(ctx workflow.Context) {
		defer probes.Done()
		probeErr = repeatActivity(ctx, "probe", naivePoll/2, 2*cycles)
	})
	err := repeatActivity(ctx, "get", naivePoll, cycles)
	probes.Wait(ctx)
	return errors.Join(err, probeErr)
}

func repeatActivity(ctx workflow.Context, name string, interval time.Duration, times int) error {
	for range times {
		if err := workflow.Sleep(ctx, interval); err != nil {
			return err
		}
		if err := workflow.ExecuteActivity(ctx, name).Get(ctx, nil); err != nil {
			return err
		}
	}
	return nil
}

// countNaive counts the steady-state cost of naive workflows.
func countNaive(ctx context.Context, temporal client.Client, m *meter, workflows int) (source, error) {
	w := naiveWorker(temporal)
	if err := w.Start(); err != nil {
		return source{}, err
	}
	defer w.Stop()
	before, err := runNaive(ctx, temporal, m, workflows, 1)
	if err != nil {
		return source{}, err
	}
	longer, err := runNaive(ctx, temporal, m, workflows, 1+naiveCycles)
	return source{
		name: "naive workflow", counted: longer.plus(before.times(-1)),
		cycles: float64(workflows * naiveCycles), perDay: float64(workflows) * cyclesPerDay(naiveCycle),
	}, err
}

func naiveWorker(temporal client.Client) worker.Worker {
	w := worker.New(temporal, naiveQueue, worker.Options{})
	w.RegisterWorkflow(naiveWorkflow)
	for _, name := range []string{"get", "probe"} {
		w.RegisterActivityWithOptions(func(context.Context) error { return nil }, activity.RegisterOptions{Name: name})
	}
	return w
}

// runNaive runs naive workflows to completion and returns their total cost.
func runNaive(ctx context.Context, temporal client.Client, m *meter, workflows, cycles int) (counts, error) {
	before, err := m.readStable(ctx)
	if err != nil {
		return counts{}, err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	for i := range workflows {
		group.Go(func() error {
			run, err := temporal.ExecuteWorkflow(groupCtx, client.StartWorkflowOptions{
				ID: fmt.Sprintf("twin-%d-%d", cycles, i), TaskQueue: naiveQueue,
			}, naiveWorkflow, cycles)
			if err != nil {
				return err
			}
			return run.Get(groupCtx, nil)
		})
	}
	if err := group.Wait(); err != nil {
		return counts{}, err
	}
	after, err := m.readStable(ctx)
	return after.since(before).counts, err
}
