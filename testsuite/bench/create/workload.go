package create

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
)

// workload is a number of requests spread over concurrent clients.
type workload struct{ count, clients int }

// each sends all requests and returns their latencies in seconds.
func (c workload) each(ctx context.Context, do func(ctx context.Context, n int) error) ([]float64, error) {
	elapsed := make([]float64, c.count)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.clients)
	for n := range c.count {
		group.Go(func() error {
			start := time.Now()
			defer func() { elapsed[n] = time.Since(start).Seconds() }()
			return do(ctx, n)
		})
	}
	return elapsed, group.Wait()
}

// await waits until query matches want workflows. Polling loads the server under test, so the
// interval grows with want.
func await(ctx context.Context, temporal client.Client, query string, want int) error {
	interval := max(time.Duration(want)*pollPerWorkflow, minPollInterval)
	return poll.Until(ctx, waitTimeout, interval, func(ctx context.Context) error {
		n, err := temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{Query: query})
		if err == nil && int(n.GetCount()) != want {
			return fmt.Errorf("%s: Visibility counts %d, want %d", query, n.GetCount(), want)
		}
		return err
	})
}

const (
	pollPerWorkflow = 200 * time.Microsecond // 0.2 s at 1,000 workflows
	minPollInterval = 200 * time.Millisecond
	waitTimeout     = 10 * time.Minute
)

// cost is the result of one workload.
type cost struct {
	rate float64            // workflows per second, until the last is done
	p99  float64            // request latency in ms
	cpu  map[string]float64 // CPU ms per workflow, by process role
}

// measure runs the workload and waits until query matches all of its workflows.
func (fx *fixture) measure(ctx context.Context, query string, do func(context.Context, int) error) (cost, error) {
	before, err := fx.cpuTimes()
	if err != nil {
		return cost{}, err
	}
	start := time.Now()
	elapsed, err := fx.workload.each(ctx, do)
	if err != nil {
		return cost{}, err
	}
	if err := await(ctx, fx.fleet.Temporal, query, fx.workload.count); err != nil {
		return cost{}, err
	}
	seconds := time.Since(start).Seconds()
	after, err := fx.cpuTimes()
	if err != nil {
		return cost{}, err
	}
	const percentile, milli = 99, 1000
	count := float64(fx.workload.count)
	c := cost{rate: count / seconds, p99: milli * runner.Percentile(elapsed, percentile), cpu: map[string]float64{}}
	for role := range after {
		c.cpu[role] = milli * (after[role] - before[role]).Seconds() / count
	}
	return c, nil
}
