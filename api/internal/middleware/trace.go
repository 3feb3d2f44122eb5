package middleware

import (
	"cmp"
	"net/http"

	"github.com/labstack/echo/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/response"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const traceparent = "Traceparent"

// noRoute is the route in the spans of unmatched requests.
const noRoute = "/…"

// Trace starts a span for each write. Reads are frequent, so they get a span only inside an
// existing trace. Spans hold the route and not the path, which is untrusted input.
//
// This is echo middleware, not an http.Handler wrapper, because wrapping the ResponseWriter
// stops net/http from closing the connection after an oversized body.
func Trace(provider trace.TracerProvider) echo.MiddlewareFunc {
	tracer := provider.Tracer("github.com/egressfleet/egressfleet/api/server")
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			r := c.Request()
			isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
			hasParent := r.Header.Get(traceparent) != "" || trace.SpanContextFromContext(r.Context()).IsValid()
			if isRead && !hasParent {
				return next(c)
			}
			ctx := propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
			if isRead && !trace.SpanContextFromContext(ctx).IsValid() {
				return next(c)
			}

			method, route := plaintext.TruncateRunes(r.Method, problem.MaxValueRunes), cmp.Or(c.Path(), noRoute)
			ctx, span := tracer.Start(ctx, method+" "+route, trace.WithSpanKind(trace.SpanKindServer),
				trace.WithAttributes(attribute.String("http.request.method", method), attribute.String("http.route", route)))
			defer span.End()
			for _, a := range proxyAttrs(c) {
				span.SetAttributes(attribute.String("proxy."+a.Key, a.Value.String()))
			}

			c.SetRequest(r.WithContext(ctx))
			err := next(c)
			status := response.Of(c).Status
			span.SetAttributes(attribute.Int("http.response.status_code", status))
			if status >= http.StatusInternalServerError {
				span.SetStatus(codes.Error, "")
			}
			return err
		}
	}
}
