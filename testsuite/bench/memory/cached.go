package memory

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"strconv"
	"time"

	"go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	concurrency       = 16
	waitTimeout       = 5 * time.Minute
	pollInterval      = 250 * time.Millisecond
	sampleInterval    = time.Second
	figurePerWorkflow = "per workflow"
	// warmUpCount workflows start before the measurement, to exclude one-time allocations and
	// those that depend on concurrency, such as connections and pollers.
	warmUpCount = 250
)

var cachedSpec = v1.ProxySpec{Provider: stubfleet.Provider, Port: 3128}

// Cached returns the benchmark of memory per workflow in the sticky cache.
func Cached() runner.Part {
	return runner.Part{
		Name: "memory-kept", Description: "heap and stack per cached proxy, against a workflow that only waits",
		Sizes: []int{250, 500, 1000}, Open: openCached,
		Figures: []runner.Figure{{Name: figurePerWorkflow, Unit: "B"}},
	}
}

// cacheFixture holds a server. Each run starts its own workers.
type cacheFixture struct {
	fleet *livefleet.Fleet
	size  int
}

func openCached(ctx context.Context, size int) (runner.Fixture, error) {
	f, err := livefleet.StartServer(ctx)
	if err != nil {
		return runner.Fixture{}, err
	}
	k := &cacheFixture{f, size}
	return runner.Fixture{Run: k.run, Close: f.Close}, nil
}

func (f *cacheFixture) run(ctx context.Context, iteration int) (runner.Samples, error) {
	var s runner.Sample
	// Use new workflow IDs in each run.
	first := iteration * (warmUpCount + f.size)
	baselineID := func(n int) string { return "bare-" + strconv.Itoa(first+n) }
	proxyID := func(n int) string { return proxy.WorkflowID(livefleet.Namespace, livefleet.Name(first+n)) }
	err := runner.Alternate(iteration,
		func() (err error) {
			s.Baseline, err = f.measure(ctx, kindBaseline, func(ctx context.Context, from, count int) error {
				return f.startBaselines(ctx, from, count, baselineID)
			}, baselineID)
			return err
		},
		func() (err error) {
			s.Value, err = f.measure(ctx, kindProxy, func(ctx context.Context, from, count int) error {
				return f.startProxies(ctx, first, from, count)
			}, proxyID)
			return err
		})
	return runner.Samples{figurePerWorkflow: s}, err
}

// measure starts a worker and returns its memory growth per workflow after the warm-up.
func (f *cacheFixture) measure(
	ctx context.Context, kind string, fill func(ctx context.Context, first, count int) error, id func(n int) string,
) (bytes float64, err error) {
	w, err := startWorkerProcess(f.fleet.Server.Address, kind, f.size+warmUpCount)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, w.close()) }()
	defer func() {
		err = errors.Join(err, forEach(ctx, warmUpCount+f.size, func(ctx context.Context, n int) error {
			return f.fleet.Temporal.TerminateWorkflow(ctx, id(n), "", "measured")
		}))
	}()
	if err := fill(ctx, 0, warmUpCount); err != nil {
		return 0, err
	}
	before, first, err := w.waitStable(ctx, warmUpCount)
	if err != nil {
		return 0, err
	}
	if err := fill(ctx, warmUpCount, f.size); err != nil {
		return 0, err
	}
	after, cached, err := w.waitStable(ctx, warmUpCount+f.size)
	return (after - before) / float64(cached-first), err
}

func (f *cacheFixture) startBaselines(ctx context.Context, from, count int, id func(int) string) error {
	return forEach(ctx, count, func(ctx context.Context, n int) error {
		_, err := f.fleet.Temporal.ExecuteWorkflow(ctx,
			client.StartWorkflowOptions{ID: id(from + n), TaskQueue: baselineQueue}, baselineType, cachedSpec)
		return err
	})
}

// startProxies creates running proxies with one health report each. first is the run's first
// index.
func (f *cacheFixture) startProxies(ctx context.Context, first, from, count int) error {
	if err := put(ctx, f.fleet, first+from, count, cachedSpec); err != nil {
		return err
	}
	if err := f.fleet.Await(ctx, from+count, v1.PhaseRunning); err != nil {
		return err
	}
	listed, err := f.fleet.List(ctx, livefleet.Namespace)
	if err != nil {
		return err
	}
	return forEach(ctx, len(listed), func(ctx context.Context, n int) error {
		r := proxy.HealthReport{Healthy: true, Reason: v1.ReasonHealthy, EgressIP: listed[n].Status.IP}
		return f.fleet.Report(ctx, listed[n], r)
	})
}

// put creates count proxies.
func put(ctx context.Context, f *livefleet.Fleet, first, count int, spec v1.ProxySpec) error {
	return forEach(ctx, count, func(ctx context.Context, n int) error {
		return retryUnavailable(ctx, func(ctx context.Context) error { return f.Put(ctx, first+n, first+n+1, spec) })
	})
}

// retryUnavailable retries call while Temporal or the worker is too busy to respond.
func retryUnavailable(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		err := call(ctx)
		if !errors.Is(err, fleet.ErrUnavailable) && !errors.Is(err, fleet.ErrNoWorker) {
			return err
		}
		if pause.For(ctx, pollInterval) != nil {
			return err
		}
	}
}

func forEach(ctx context.Context, count int, do func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for n := range count {
		group.Go(func() error { return do(ctx, n) })
	}
	return group.Wait()
}

// workerProcess is a subprocess that runs ServeMain.
type workerProcess struct {
	process *program.Process
	stdin   io.WriteCloser
	out     *bufio.Reader
}

func startWorkerProcess(address, kind string, cached int) (*workerProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{ServeCommand, "-temporal", address, "-kind", kind, "-kept", strconv.Itoa(cached)}
	w, cmd := new(workerProcess), exec.Command(self, args...) //nolint:gosec // stopped by close
	cmd.Stderr = os.Stderr
	if w.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	w.out = bufio.NewReader(out)
	w.process, err = program.Start(ServeCommand, cmd, new(output.Log))
	return w, err
}

// sample returns the worker's live bytes and its number of cached workflows.
func (w *workerProcess) sample() (bytes float64, cached int, err error) {
	if _, err := fmt.Fprintln(w.stdin); err != nil {
		return 0, 0, err
	}
	line, err := w.out.ReadString('\n')
	if err != nil {
		return 0, 0, err
	}
	_, err = fmt.Sscan(line, &bytes, &cached)
	return bytes, cached, err
}

// waitStable samples until the cache is full and memory has stopped changing. Memory from a
// finished task stays reachable for a moment.
func (w *workerProcess) waitStable(ctx context.Context, want int) (bytes float64, cached int, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for last := 0.0; ; last = bytes {
		if bytes, cached, err = w.sample(); err != nil {
			return 0, 0, err
		}
		if isStable(want, cached, last, bytes) {
			return bytes, cached, nil
		}
		if pause.For(ctx, sampleInterval) != nil {
			return 0, 0, fmt.Errorf("worker memory is not stable with %d of %d workflows cached in %.0f bytes: %w",
				cached, want, bytes, ctx.Err())
		}
	}
}

// isStable tolerates a 0.1% change in memory and 2% of the workflows missing, because a failed
// task evicts its workflow. The SDK's gauge lags by one.
func isStable(want, cached int, last, bytes float64) bool {
	const missingOneIn, toleranceOneIn = 50, 1000
	return cached+1 >= want-want/missingOneIn && math.Abs(bytes-last) <= last/toleranceOneIn
}

func (w *workerProcess) close() error {
	return errors.Join(w.stdin.Close(), w.process.Wait(program.StopTimeout))
}
