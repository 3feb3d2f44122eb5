package temporalrole

import (
	"context"
	"fmt"
	"log/slog"

	"go.temporal.io/sdk/worker"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Outside is the role "outside".
type Outside struct {
	cfg      config.Config
	life     *lifecycle.Process
	temporal *temporalconn.Conn
	log      *slog.Logger
}

// NewOutside returns an Outside that has not started.
func NewOutside(cfg config.Config, life *lifecycle.Process, temporal *temporalconn.Conn, log *slog.Logger) *Outside {
	return &Outside{cfg: cfg, life: life, temporal: temporal, log: log}
}

// Prepare creates the open-proxy schedule, which exists only in fleets with an outside
// worker.
func (o *Outside) Prepare(ctx context.Context) error {
	return ensureSchedules(ctx, o.life, o.log, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, temporalconn.StepTimeout)
		defer cancel()
		return o.temporal.Fleet.EnsureSchedules(ctx, schedules.OpenProxyCheck())
	})
}

// Start starts the activity worker that probes proxies as an unauthorised client.
// Workflows run only in the worker role.
func (o *Outside) Start(ctx context.Context) error {
	w := worker.New(o.temporal.Client, openproxy.QueueOf(proxy.TaskQueue), worker.Options{
		DisableWorkflowWorker:              true,
		WorkerStopTimeout:                  workerStopTimeout,
		MaxConcurrentActivityExecutionSize: CapacityOf(o.cfg).Activities,
		BackgroundActivityContext:          providers.WithLogger(context.WithoutCancel(ctx), o.log),
		OnFatalError:                       func(err error) { o.life.Fail("outside worker", err) },
	})
	w.RegisterActivity(&openproxyact.Outside{
		Fleet: fleetadapter.Health{Client: o.temporal.Fleet}, Prober: &probe.Prober{}, Echo: o.trustEcho,
	})
	if err := w.Start(); err != nil {
		return fmt.Errorf("outside worker: %w", err)
	}
	o.life.OnStop(lifecycle.UntilExit, stopOf(w))
	o.life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) {
		keepSchedules(ctx, o.temporal.Fleet.Manager, o.log, schedules.OpenProxyCheck())
	})
	return nil
}

// trustEcho adds the echo server's certificate to target, if it is configured. Without it, a
// failure to connect through a proxy is inconclusive.
func (o *Outside) trustEcho(target probe.Target) probe.Target {
	if o.cfg.Echo.Certificate == "" {
		return target
	}
	roots, err := echo.ReadRoots(o.cfg.Echo.Certificate)
	if err != nil {
		o.log.Warn("the echo target cannot be verified", slog.String("setting", config.EnvEchoCertificate),
			slog.String("error", err.Error()))
		return target
	}
	target.Roots = roots
	return target
}
