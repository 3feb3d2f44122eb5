// Package tracing sets up OpenTelemetry tracing from the standard OTEL_* variables. It does
// nothing unless they configure an exporter. See docs/operations/tracing.md.
package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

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
)

// Traces provides a process's tracer providers. A nil *Traces is valid and records nothing.
type Traces struct{ provider *sdktrace.TracerProvider }

// Options configures Open.
type Options struct {
	Getenv  func(string) string // the OTEL_* variables; required
	Version string
	Log     *slog.Logger // required; receives export errors
}

// Open configures the exporter, sampler, limits and resource from the OTEL_* variables. It
// returns nil if tracing is not enabled. It does not connect to the collector.
func Open(ctx context.Context, o Options) (*Traces, error) {
	if !Enabled(o.Getenv) {
		return nil, nil // tracing is optional
	}
	// During the set-up, OpenTelemetry reports only mistakes in the variables, which do not stop the export.
	logErrors(o.Log, "an OTEL_* variable is malformed")
	defer logErrors(o.Log, "spans were not exported")

	env := environment(o.Getenv)
	exporter, err := env.newExporter(ctx)
	if err != nil {
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER=%q, OTEL_EXPORTER_OTLP_PROTOCOL=%q: %w",
			o.Getenv("OTEL_TRACES_EXPORTER"), o.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"), err)
	}
	return New(ctx, o.Version, sdktrace.WithBatcher(&reconnectingExporter{env: env, current: exporter}))
}

// logErrors logs OpenTelemetry's errors with the given message from now on.
func logErrors(log *slog.Logger, message string) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn(message, slog.String("error", err.Error()))
	}))
}

// New returns Traces with the given provider options.
func New(ctx context.Context, version string, opts ...sdktrace.TracerProviderOption) (*Traces, error) {
	// WithFromEnv comes last, so that the environment overrides the defaults.
	res, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", serviceName),
			attribute.String("service.version", version)), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	return &Traces{sdktrace.NewTracerProvider(append(opts, sdktrace.WithResource(res))...)}, nil
}

// Enabled reports whether the variables set an exporter or endpoint and do not disable tracing.
func Enabled(getenv func(string) string) bool {
	exporter := getenv("OTEL_TRACES_EXPORTER")
	if strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") || exporter == "none" {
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
