package memory

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// ServeCommand is the subcommand that runs ServeMain.
const ServeCommand = "serve-memory"

const (
	kindProxy    = "ours"
	kindBaseline = "bare"

	baselineQueue = "bare"
	baselineType  = "Bare"
	stopSignal    = "end"

	memProfileRate = 512 // bytes between profile samples
)

// ServeMain runs a worker for proxy or baseline workflows until stdin closes. For each input
// line it prints its live bytes and the number of cached workflows.
func ServeMain(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet(ServeCommand, flag.ContinueOnError)
	address := flags.String("temporal", "", "host:port of the Temporal server")
	kind := flags.String("kind", kindProxy, kindProxy+" or "+kindBaseline)
	capacity := flags.Int("kept", 0, "sticky cache size")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var cached gauge
	opts := client.Options{
		HostPort: *address, Logger: devserver.Quiet(), MetricsHandler: &cached,
		// Disable compression, as in production. Its buffers would distort the measurement.
		ConnectionOptions: client.ConnectionOptions{GrpcCompression: &client.GrpcCompressionNone{}},
	}
	c, err := client.DialContext(ctx, opts)
	if err != nil {
		return err
	}
	defer c.Close()
	worker.SetStickyWorkflowCacheSize(*capacity)
	stop, err := startWorker(ctx, c, *kind)
	if err != nil {
		return err
	}
	defer stop()
	dir := os.Getenv(runner.ProfileEnv)
	if dir != "" {
		runtime.MemProfileRate = memProfileRate
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if _, err := fmt.Fprintln(out, liveBytes(), cached.Load()); err != nil {
			return err
		}
		if err := writeHeapProfile(dir, *kind, *capacity); err != nil {
			return err
		}
	}
	return nil
}

// writeHeapProfile writes a profile to dir, unless dir is empty.
func writeHeapProfile(dir, kind string, cached int) error {
	if dir == "" {
		return nil
	}
	file, err := os.Create(filepath.Join(dir, fmt.Sprintf("memory-%s-%d.mem", kind, cached))) //nolint:gosec // user's path
	if err != nil {
		return err
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	_, _ = fmt.Fprintf(os.Stderr, "%s: heap=%d stacks=%d\n", kind, m.HeapAlloc, m.StackInuse)
	return errors.Join(pprof.Lookup("heap").WriteTo(file, 0), file.Close())
}

func startWorker(ctx context.Context, c client.Client, kind string) (stop func(), err error) {
	if kind == kindBaseline {
		w := worker.New(c, baselineQueue, options())
		w.RegisterWorkflowWithOptions(baselineWorkflow, workflow.RegisterOptions{Name: baselineType})
		return w.Stop, w.Start()
	}
	timing := proxy.DefaultTiming()
	timing.Busy.Poll, timing.Busy.Max = time.Second, time.Second
	return livefleet.StartWorker(ctx, c, livefleet.Options{
		Backends: map[string]providers.Provider{stubfleet.Provider: statelessProvider{}}, Timing: timing, Worker: options(),
	})
}

// options returns the production poller settings.
func options() worker.Options {
	const pollers = 16
	behavior := worker.NewPollerBehaviorAutoscaling(worker.PollerBehaviorAutoscalingOptions{
		MaximumNumberOfPollers: pollers,
	})
	return worker.Options{WorkflowTaskPollerBehavior: behavior, ActivityTaskPollerBehavior: behavior}
}

// baselineWorkflow only waits for a signal.
func baselineWorkflow(ctx workflow.Context, _ v1.ProxySpec) error {
	workflow.GetSignalChannel(ctx, stopSignal).Receive(ctx, nil)
	return nil
}

// liveBytes returns the size of the live heap and the stacks. It excludes free space in heap
// spans, which reflects earlier allocations.
func liveBytes() uint64 {
	const gcCycles = 3 // each cycle halves stacks that are mostly unused
	for range gcCycles {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}

// gauge is a metrics handler that records only the SDK's sticky cache size.
type gauge struct{ atomic.Int64 }

const cacheSizeMetric = "temporal_sticky_cache_size"

func (g *gauge) WithTags(map[string]string) client.MetricsHandler { return g }
func (g *gauge) Counter(string) client.MetricsCounter             { return noopMetric{} }
func (g *gauge) Timer(string) client.MetricsTimer                 { return noopMetric{} }
func (g *gauge) Gauge(name string) client.MetricsGauge {
	if name == cacheSizeMetric {
		return g
	}
	return noopMetric{}
}

// Update stores the value.
func (g *gauge) Update(v float64) { g.Store(int64(v)) }

type noopMetric struct{ client.MetricsGauge }

func (noopMetric) Inc(int64)            {}
func (noopMetric) Record(time.Duration) {}
func (noopMetric) Update(float64)       {}

// statelessProvider reports every instance as running and adds no memory to the measured
// process.
type statelessProvider struct{}

const idPrefix = "here/"

func (statelessProvider) Create(_ context.Context, req providers.CreateRequest) (string, error) {
	return idPrefix + req.UID, nil
}

func (statelessProvider) Get(_ context.Context, id string) (*providers.Instance, error) {
	return &providers.Instance{
		ID: id, IP: "192.0.2.1", State: providers.StateRunning, Installation: livefleet.Installation,
		UID: strings.TrimPrefix(id, idPrefix), CreatedAt: time.Unix(0, 0),
	}, nil
}

func (statelessProvider) Delete(context.Context, string) error { return nil }

func (statelessProvider) ListByTag(context.Context) ([]providers.Instance, error) { return nil, nil }
