package tracing

import (
	"context"
	"errors"
	"net/http/httptrace"
	"sync"
	"sync/atomic"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// reconnectingExporter uses a new connection after each failed export.
//
// The OTLP exporters send no pings, so they would keep a dead HTTP/2 connection for about 15 minutes. Giving them a
// client that does would make them ignore the OTEL_* variables for TLS.
type reconnectingExporter struct {
	env     environment
	mu      sync.Mutex
	current sdktrace.SpanExporter
}

// ExportSpans implements sdktrace.SpanExporter.
func (e *reconnectingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	var used atomic.Pointer[httptrace.GotConnInfo]
	hooks := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { used.Store(&info) }}
	err := e.current.ExportSpans(httptrace.WithClientTrace(ctx, hooks), spans)
	if err == nil {
		return nil
	}
	err = e.env.hideLogin(err)

	// The exporters for HTTP share a pool of connections, so a new one would get the same connection.
	if info := used.Load(); info != nil {
		_ = info.Conn.Close()
		return err
	}

	// The exporter for gRPC owns its connection.
	next, openErr := e.env.newExporter(context.WithoutCancel(ctx))
	if openErr != nil {
		return errors.Join(err, e.env.hideLogin(openErr))
	}
	_ = e.current.Shutdown(ctx) // closes the connection even if ctx is done
	e.current = next
	return err
}

// Shutdown implements sdktrace.SpanExporter.
func (e *reconnectingExporter) Shutdown(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.current.Shutdown(ctx)
}
