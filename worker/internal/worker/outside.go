package worker

import (
	"context"
	"fmt"
	"log/slog"

	"go.temporal.io/sdk/worker"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// prepareOutside creates the open-proxy schedule, which exists only in fleets with an outside
// worker.
func (p *process) prepareOutside(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	return p.fleet.EnsureSchedules(ctx, schedules.OpenProxyCheck())
}

// startOutside starts the activity worker that probes proxies as an unauthorised client.
// Workflows run only in the worker role.
func (p *process) startOutside(ctx context.Context) error {
	w := worker.New(p.temporal, openproxy.QueueOf(proxy.TaskQueue), worker.Options{
		DisableWorkflowWorker:              true,
		WorkerStopTimeout:                  workerStopTimeout,
		MaxConcurrentActivityExecutionSize: p.capacity().activities,
		BackgroundActivityContext:          providers.WithLogger(context.WithoutCancel(ctx), p.log),
		OnFatalError:                       func(err error) { p.fail("outside worker", err) },
	})
	w.RegisterActivity(&openproxyact.Outside{
		Fleet: fleetadapter.Health{Client: p.fleet}, Prober: &probe.Prober{}, Echo: p.trustEcho,
	})
	if err := w.Start(); err != nil {
		return fmt.Errorf("outside worker: %w", err)
	}
	p.onStop(func() error { w.Stop(); return nil })
	return nil
}

// trustEcho adds the echo server's certificate to target, if it is configured. Without it, a
// failure to connect through a proxy is inconclusive.
func (p *process) trustEcho(target probe.Target) probe.Target {
	if p.cfg.Echo.Certificate == "" {
		return target
	}
	roots, err := echo.ReadRoots(p.cfg.Echo.Certificate)
	if err != nil {
		p.log.Warn("the echo target cannot be verified", slog.String("setting", config.EnvEchoCertificate),
			slog.String("error", err.Error()))
		return target
	}
	target.Roots = roots
	return target
}
