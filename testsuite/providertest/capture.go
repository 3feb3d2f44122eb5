package providertest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// capture collects the log lines, spans and results of provider calls.
type capture struct {
	mu    sync.Mutex
	lines bytes.Buffer
	spans []sdktrace.ReadOnlySpan
}

// logger records every level as both text and JSON, because the two escape differently.
func (rec *capture) logger() *slog.Logger {
	opts := &slog.HandlerOptions{Level: slog.Level(math.MinInt)}
	return slog.New(slog.NewMultiHandler(slog.NewTextHandler(rec, opts), slog.NewJSONHandler(rec, opts)))
}

// Write records a log line.
func (rec *capture) Write(line []byte) (int, error) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.lines.Write(line)
}

func (rec *capture) recordResult(_ string, result any, err error) {
	_, _ = fmt.Fprintf(rec, "%v %+v %v %+v\n", result, result, err, err)
}

func (rec *capture) output() string {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.lines.String()
}

// started returns all spans so far, including unfinished ones.
func (rec *capture) started() []sdktrace.ReadOnlySpan {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return append([]sdktrace.ReadOnlySpan(nil), rec.spans...)
}

// spanText renders the text that spans would export.
func spanText(spans []sdktrace.ReadOnlySpan) string {
	var out strings.Builder
	attributes := func(all []attribute.KeyValue) {
		for _, a := range all {
			fmt.Fprintf(&out, " %s=%s", a.Key, a.Value.String())
		}
	}
	for _, span := range spans {
		fmt.Fprintf(&out, "%s %s %s", span.Name(), span.Status().Description, span.SpanContext().TraceState())
		attributes(span.Attributes())
		for _, event := range span.Events() {
			fmt.Fprintf(&out, " %s", event.Name)
			attributes(event.Attributes)
		}
		for _, link := range span.Links() {
			attributes(link.Attributes)
		}
		out.WriteString("\n")
	}
	return out.String()
}

// attach returns a context whose spans are recorded by this capture.
func (rec *capture) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, captureKey{}, rec)
}

func startCallerSpan(ctx context.Context) (context.Context, trace.Span) {
	return tracing().Tracer("providertest").Start(ctx, "caller")
}

type captureKey struct{}

// tracing lazily installs the global tracer provider, to catch providers that do not use the
// caller's.
var tracing = sync.OnceValue(func() *sdktrace.TracerProvider {
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(&unownedSpans))
	otel.SetTracerProvider(provider)
	return provider
})

// unownedSpans is the global span processor. It routes each span to the capture in its context
// and stores the rest.
var unownedSpans capture

// OnStart records the span, so that one that never ends is captured too.
func (*capture) OnStart(parent context.Context, span sdktrace.ReadWriteSpan) {
	rec, ok := parent.Value(captureKey{}).(*capture)
	if !ok {
		rec = &unownedSpans
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.spans = append(rec.spans, span)
}

// OnEnd is a no-op, because a recorded span reflects later changes.
func (*capture) OnEnd(sdktrace.ReadOnlySpan) {}

// Shutdown does nothing.
func (*capture) Shutdown(context.Context) error { return nil }

// ForceFlush does nothing.
func (*capture) ForceFlush(context.Context) error { return nil }
