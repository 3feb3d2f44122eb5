package tracing

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.temporal.io/sdk/contrib/opentelemetry"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/temporal"
)

const (
	runWorkflow = "RunWorkflow"
	// joinOperation is a pseudo-operation that reuses the parent span instead of starting one.
	joinOperation = "join"
)

// TemporalOptions configures the interceptors.
type TemporalOptions struct {
	// Expected reports whether an error is a normal result that should not fail the span.
	Expected func(error) bool
	// Background lists long-running activities that are not traced.
	Background []string
}

// Interceptors returns a client interceptor, which the SDK also applies to the client's workers,
// and a worker interceptor. They only add headers, and do not change workflow commands. Both are
// nil if t is nil.
func (t *Traces) Interceptors(o TemporalOptions) (interceptor.ClientInterceptor, interceptor.WorkerInterceptor, error) {
	if t == nil {
		return nil, nil, nil
	}
	sdkTracer, err := opentelemetry.NewTracer(opentelemetry.TracerOptions{
		Tracer:               t.Work().Tracer(scope),
		DisableQueryTracing:  true,
		DisableSignalTracing: true, // sweeps signal constantly
		DisableBaggage:       true, // baggage is untrusted input
		// A malformed header must not stop a workflow.
		AllowInvalidParentSpans: true,
		TextMapPropagator:       propagation.TraceContext{},
		SpanStarter:             spanStarter(o.Expected),
	})
	if err != nil {
		return nil, nil, err
	}
	tracer := tracer{sdkTracer}
	return interceptor.NewTracingInterceptor(tracer), &parentInterceptor{tracer: sdkTracer, options: o}, nil
}

// spanStarter starts redactingSpans and implements joinOperation.
func spanStarter(
	expected func(error) bool,
) func(context.Context, trace.Tracer, string, ...trace.SpanStartOption) trace.Span {
	return func(ctx context.Context, t trace.Tracer, name string, opts ...trace.SpanStartOption) trace.Span {
		if name == joinOperation+":" {
			return trace.SpanFromContext(ctx)
		}
		_, span := t.Start(ctx, name, opts...)
		return &redactingSpan{Span: span, expected: expected}
	}
}

// tracer suppresses the SDK's span for a whole workflow run. A run lasts months, so the span
// would never be exported, and each worker would start its own.
type tracer struct{ interceptor.Tracer }

// StartSpan returns the parent span in place of a RunWorkflow span.
func (t tracer) StartSpan(o *interceptor.TracerStartSpanOptions) (interceptor.TracerSpan, error) {
	if o.Operation == runWorkflow {
		return t.Tracer.StartSpan(&interceptor.TracerStartSpanOptions{Operation: joinOperation, Parent: o.Parent})
	}
	return t.Tracer.StartSpan(o)
}

// GetLogger adds the trace and span IDs under the keys that package telemetry uses.
func (t tracer) GetLogger(l log.Logger, ref interceptor.TracerSpanRef) log.Logger {
	span, ok := ref.(trace.Span)
	if !ok || !span.SpanContext().IsValid() {
		return l
	}
	sc := span.SpanContext()
	return log.With(l, "traceID", sc.TraceID().String(), "spanID", sc.SpanID().String())
}

// redactingSpan records an error's class but not its text, which may contain request data.
// Expected errors do not set the status.
type redactingSpan struct {
	trace.Span
	expected    func(error) bool
	wasExpected bool
}

// RecordError records only the error's class.
func (c *redactingSpan) RecordError(err error, _ ...trace.EventOption) {
	if err == nil {
		return
	}
	c.wasExpected = c.expected != nil && c.expected(err)
	c.SetAttributes(attribute.String("error.type", errorType(err)))
}

// SetStatus drops the description.
func (c *redactingSpan) SetStatus(code codes.Code, _ string) {
	if code == codes.Error && c.wasExpected {
		return
	}
	c.Span.SetStatus(code, "")
}

// errorType returns the ApplicationError type of err, or a generic category.
func errorType(err error) string {
	if app, ok := errors.AsType[*temporal.ApplicationError](err); ok && app.Type() != "" {
		return app.Type()
	}
	switch {
	case temporal.IsCanceledError(err) || errors.Is(err, context.Canceled):
		return "canceled"
	case temporal.IsTimeoutError(err) || errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	default:
		return "other"
	}
}
