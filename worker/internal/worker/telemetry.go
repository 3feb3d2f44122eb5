package worker

import (
	"context"
	"log/slog"
	"os"

	"go.opentelemetry.io/otel"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/opentelemetry"
	"go.temporal.io/sdk/interceptor"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/providers"
)

// openTraces must run before anything that creates spans. The global provider, which libraries
// use, creates only child spans.
func (p *process) openTraces(ctx context.Context) (err error) {
	p.traces, err = tracing.Open(ctx, tracing.Options{Getenv: os.Getenv, Version: telemetry.Version(), Log: p.log})
	if err != nil {
		return usageError{err}
	}
	if p.traces == nil {
		return nil
	}
	otel.SetTracerProvider(p.traces.Work())
	p.onStop(func() error {
		if err := p.traces.Close(context.WithoutCancel(ctx)); err != nil {
			p.log.Warn("the last spans were not exported", slog.String("error", err.Error()))
		}
		return nil
	})
	return nil
}

// addTracing installs the tracing interceptors for the client and its workers.
func (p *process) addTracing(options *client.Options) error {
	clientInterceptor, workerInterceptor, err := p.traces.Interceptors(tracing.TemporalOptions{
		Expected:   func(err error) bool { return providererr.Decode(err).Class == providers.ErrNotFound },
		Background: []string{activityAwaitChange, "AwaitFirstProbe", "WatchMembers"},
	})
	if err != nil || clientInterceptor == nil {
		return err
	}
	options.Interceptors = append(options.Interceptors, clientInterceptor)
	p.interceptors = []interceptor.WorkerInterceptor{workerInterceptor}
	return nil
}

// activityAwaitChange polls an instance for hours, so it belongs to no request's trace.
const activityAwaitChange = "AwaitChange"

// addMetrics exports the Temporal SDK's metrics through the process registry.
func (p *process) addMetrics(options *client.Options) error {
	meter, err := telemetry.NewMeter(p.registry)
	if err != nil {
		return err
	}
	sdkHandler := opentelemetry.NewMetricsHandler(opentelemetry.MetricsHandlerOptions{
		Meter: meter, UseMonotonicCounters: true,
		OnError: func(err error) { p.log.Warn("cannot create Temporal SDK metric", slog.String("error", err.Error())) },
	})
	var names []string
	if p.cfg.HasRole(config.RoleWorker) {
		names = p.providers.Names()
	}
	options.MetricsHandler = newLifecycleMetrics(p.registry, sdkHandler, names...)
	return nil
}
