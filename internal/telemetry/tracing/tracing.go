// Package tracing sets up OpenTelemetry tracing from the standard OTEL_* variables. It does
// nothing unless they configure an exporter. See docs/operations/tracing.md.
package tracing

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

const (
	// serviceName is the default for OTEL_SERVICE_NAME.
	serviceName = "egressfleet"
	// flushTimeout keeps an unreachable collector from delaying shutdown.
	flushTimeout = 5 * time.Second
	scope        = "github.com/egressfleet/egressfleet"

	minBatchDelay  = 10 * time.Millisecond
	maxQueuedSpans = 1 << 20
)

// Traces provides a process's tracer providers. A nil *Traces is valid and records nothing.
type Traces struct{ provider *sdktrace.TracerProvider }

// Options configures Open.
type Options struct {
	Getenv  func(string) string // the OTEL_* variables; required
	Version string
	Log     *slog.Logger // required; receives export errors
	Warn    func(string) // required; called at most once, with the mistakes in the variables
}

// Open configures the exporter, sampler, limits and resource from the OTEL_* variables. It
// returns nil if tracing is not enabled. It does not connect to the collector.
//
// A mistake in the variables costs at most the traces. "egressfleet run" shares its environment with a crawler, whose
// SDK may know other values.
func Open(ctx context.Context, o Options) *Traces {
	if !Enabled(o.Getenv) {
		return nil
	}

	found := new(mistakes)
	otel.SetErrorHandler(found)
	otel.SetLogger(logr.New(found))
	defer logExportErrors(o.Log, found)

	env := environment(o.Getenv)
	exporter, err := env.newExporter(ctx)
	if err != nil {
		o.Warn("egressfleet's own tracing is off: " + env.hideLogin(err).Error() +
			"; check OTEL_TRACES_EXPORTER (one of otlp, console and none) and OTEL_EXPORTER_OTLP_*")
		return nil
	}
	traces := New(ctx, o.Version, sdktrace.WithBatcher(&reconnectingExporter{env: env, current: exporter}, limitBatcher))
	if summary := found.summary(); summary != "" {
		o.Warn("egressfleet's own tracing ignores mistakes in the OTEL_* variables: " + summary)
	}
	return traces
}

// logExportErrors logs OpenTelemetry's errors from now on, except for the mistakes that have been reported.
func logExportErrors(log *slog.Logger, reported *mistakes) {
	otel.SetLogger(logr.Discard()) // each new exporter would repeat the mistakes
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		if !reported.has(err) {
			log.Warn("spans were not exported", slog.String("error", err.Error()))
		}
	}))
}

// limitBatcher keeps the OTEL_BSP_* variables from harming the worker. The SDK spins if there is no delay, and
// allocates the whole queue at once.
func limitBatcher(o *sdktrace.BatchSpanProcessorOptions) {
	o.BatchTimeout = max(o.BatchTimeout, minBatchDelay)
	o.MaxQueueSize = min(o.MaxQueueSize, maxQueuedSpans)
	o.MaxExportBatchSize = min(o.MaxExportBatchSize, maxQueuedSpans)
}

// New returns Traces with the given provider options.
func New(ctx context.Context, version string, opts ...sdktrace.TracerProviderOption) *Traces {
	// WithFromEnv comes last, so that the environment overrides the defaults.
	res, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", serviceName),
			attribute.String("service.version", version)), resource.WithFromEnv())
	if err != nil {
		otel.Handle(err) // res has the well-formed attributes
	}
	return &Traces{sdktrace.NewTracerProvider(append(opts, sdktrace.WithResource(res))...)}
}

// Enabled reports whether the variables set an exporter or endpoint and do not disable tracing.
func Enabled(getenv func(string) string) bool {
	exporter := getenv("OTEL_TRACES_EXPORTER")
	if strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(exporter, "none") {
		return false
	}
	return exporter != "" || getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" ||
		getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") != ""
}

// Requests returns the provider for incoming requests, whose spans may start a trace.
func (t *Traces) Requests() trace.TracerProvider {
	if t == nil {
		return noop.NewTracerProvider()
	}
	return t.provider
}

// Work returns a provider that creates only child spans, so that background work is not traced.
func (t *Traces) Work() trace.TracerProvider {
	if t == nil {
		return noop.NewTracerProvider()
	}
	return childOnlyProvider{TracerProvider: t.provider}
}

// Close flushes pending spans, waiting at most flushTimeout.
func (t *Traces) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	return t.provider.Shutdown(ctx)
}

type childOnlyProvider struct{ trace.TracerProvider }

// Tracer returns a tracer that never starts a trace.
func (b childOnlyProvider) Tracer(name string, opts ...trace.TracerOption) trace.Tracer {
	return childOnlyTracer{b.TracerProvider.Tracer(name, opts...)}
}

type childOnlyTracer struct{ trace.Tracer }

// Start returns a no-op span if ctx has no parent span.
func (c childOnlyTracer) Start(
	ctx context.Context, name string, opts ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ctx, noop.Span{}
	}
	return c.Tracer.Start(ctx, name, opts...)
}
