package temporalconn

import (
	"log/slog"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/opentelemetry"
	"go.temporal.io/sdk/interceptor"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/providers"
)

// addTracing installs the client's tracing interceptor, and returns those for its workers.
func addTracing(options *client.Options, traces *tracing.Traces) ([]interceptor.WorkerInterceptor, error) {
	clientInterceptor, workerInterceptor, err := traces.Interceptors(tracing.TemporalOptions{
		Expected:   func(err error) bool { return providererr.Decode(err).Class == providers.ErrNotFound },
		Background: []string{activityAwaitChange, "AwaitFirstProbe", "WatchMembers"},
	})
	if err != nil || clientInterceptor == nil {
		return nil, err
	}
	options.Interceptors = append(options.Interceptors, clientInterceptor)
	return []interceptor.WorkerInterceptor{workerInterceptor}, nil
}

// activityAwaitChange polls an instance for hours, so it belongs to no request's trace.
const activityAwaitChange = "AwaitChange"

// addMetrics exports the Temporal SDK's metrics through the process registry.
func addMetrics(options *client.Options, opts Options) error {
	meter, err := telemetry.NewMeter(opts.Metrics)
	if err != nil {
		return err
	}
	sdkHandler := opentelemetry.NewMetricsHandler(opentelemetry.MetricsHandlerOptions{
		Meter: meter, UseMonotonicCounters: true,
		OnError: func(err error) { opts.Log.Warn("cannot create Temporal SDK metric", slog.String("error", err.Error())) },
	})
	options.MetricsHandler = NewLifecycleMetrics(opts.Metrics, sdkHandler, opts.Providers...)
	return nil
}
