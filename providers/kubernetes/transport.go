package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/trace"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/egressfleet/egressfleet/providers"
)

// withTracing starts a child span for each request that has a parent span.
func withTracing(rt http.RoundTripper) http.RoundTripper {
	return otelhttp.NewTransport(rt,
		otelhttp.WithFilter(func(r *http.Request) bool { return trace.SpanContextFromContext(r.Context()).IsValid() }),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string {
			return Type + "." + r.Method + " " + resourceOf(r.URL.Path)
		}),
	)
}

// resourceOf returns the resource in path, such as "pods". Object names would make span names
// unbounded.
func resourceOf(path string) string {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	for i, part := range parts {
		if part == "namespaces" && i+2 < len(parts) {
			return parts[i+2]
		}
	}
	switch {
	case parts[0] == "api" && len(parts) > 2:
		return parts[2]
	case parts[0] == "apis" && len(parts) > 3:
		return parts[3]
	default:
		return parts[len(parts)-1]
	}
}

// loggingTransport logs each request and records throttling. It omits request headers and
// bodies, which hold the token and the podTemplate.
type loggingTransport struct{ next http.RoundTripper }

func (t loggingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, start := r.Context(), time.Now()
	log := providers.Logger(ctx)
	log.LogAttrs(ctx, providers.LevelWire, "kubernetes sending request", slog.String("method", r.Method),
		slog.String("uri", r.URL.RequestURI()), slog.Int64("bytes", r.ContentLength))
	response, err := t.next.RoundTrip(r)
	throttleStateFrom(ctx).record(response)
	attrs := []slog.Attr{
		slog.String("method", r.Method), slog.String("path", r.URL.Path),
		slog.Int64("milliseconds", time.Since(start).Milliseconds()),
	}
	if err != nil {
		log.LogAttrs(ctx, providers.LevelDetail, "kubernetes request failed",
			append(attrs, slog.String("error", err.Error()))...)
		return nil, err
	}
	header := response.Header
	log.LogAttrs(ctx, providers.LevelDetail, "kubernetes request",
		append(attrs, slog.Int("status", response.StatusCode))...)
	log.LogAttrs(ctx, providers.LevelWire, "kubernetes response", slog.Int("status", response.StatusCode),
		slog.Int64("bytes", response.ContentLength), slog.String("type", header.Get("Content-Type")),
		slog.String("auditID", header.Get("Audit-Id")), slog.String("retryAfter", header.Get("Retry-After")))
	return response, nil
}

// throttleState records whether a call's last response was a 429. client-go retries those
// itself, and reports only a timeout if the deadline passes.
type throttleState struct {
	mu         sync.Mutex
	throttled  bool
	retryAfter time.Duration
}

type throttleKey struct{}

func withThrottleState(ctx context.Context) (context.Context, *throttleState) {
	s := new(throttleState)
	return context.WithValue(ctx, throttleKey{}, s), s
}

func throttleStateFrom(ctx context.Context) *throttleState {
	if s, ok := ctx.Value(throttleKey{}).(*throttleState); ok {
		return s
	}
	return new(throttleState)
}

func (s *throttleState) record(r *http.Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.throttled = false
	s.retryAfter = 0
	if r == nil || r.StatusCode != http.StatusTooManyRequests {
		return
	}
	s.throttled = true
	if seconds, err := strconv.Atoi(r.Header.Get("Retry-After")); err == nil {
		s.retryAfter = time.Duration(seconds) * time.Second
	}
}

// wrap turns a timeout that followed a 429 into a throttledError.
func (s *throttleState) wrap(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, isStatus := errors.AsType[*apierrors.StatusError](err); s.throttled && !isStatus {
		return &throttledError{retryAfter: s.retryAfter, err: err}
	}
	return err
}
