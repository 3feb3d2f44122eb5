// Package telemetry provides a process's logger, metrics registry and version.
package telemetry

import (
	"context"
	"io"
	"log/slog"

	"go.opentelemetry.io/otel/trace"
)

// NewLogger returns a JSON or text logger. Records whose context has a span include its trace
// and span IDs.
func NewLogger(w io.Writer, level slog.Level, json bool) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if json {
		return slog.New(traceHandler{Handler: slog.NewJSONHandler(w, options)})
	}
	return slog.New(traceHandler{Handler: slog.NewTextHandler(w, options)})
}

// Log attribute keys.
const traceID, spanID = "traceID", "spanID"

// traceHandler adds the context's trace and span IDs, unless the logger already has a trace ID.
type traceHandler struct {
	slog.Handler
	hasTraceID bool
}

// Handle implements slog.Handler.
func (h traceHandler) Handle(ctx context.Context, r slog.Record) error {
	if sc := trace.SpanContextFromContext(ctx); !h.hasTraceID && sc.IsValid() {
		r.AddAttrs(slog.String(traceID, sc.TraceID().String()), slog.String(spanID, sc.SpanID().String()))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h traceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.hasTraceID = h.hasTraceID || a.Key == traceID
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

// WithGroup implements slog.Handler.
func (h traceHandler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
