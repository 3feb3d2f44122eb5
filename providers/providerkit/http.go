package providerkit

import (
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/internal/base/keepalive"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// idlePerHost is high because all of a provider's concurrent requests go to few hosts.
const idlePerHost = 32

// dialTimeout is that of http.DefaultTransport.
const dialTimeout = 30 * time.Second

// NewTransport returns a connection pool for one provider, which must call CloseIdleConnections
// when it is closed. The pool drops a connection that has died, as after a change of network.
func NewTransport() *http.Transport {
	base, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		base = new(http.Transport)
	}
	pool := base.Clone()
	pool.MaxIdleConnsPerHost = idlePerHost
	keepalive.Enable(pool, dialTimeout)
	return pool
}

// Instrument logs the requests of next, and starts a child span "TYPE.OPERATION" for each one that
// has a parent span. operation must return one of a bounded set of names. Headers and bodies are
// omitted, because they hold credentials and user-data. It also limits each response to MaxResponseBytes.
func Instrument(providerType string, operation func(*http.Request) string, next http.RoundTripper) http.RoundTripper {
	limited := LimitResponses(next, MaxResponseBytes)
	return otelhttp.NewTransport(loggingTransport{providerType, operation, limited},
		otelhttp.WithFilter(func(r *http.Request) bool { return trace.SpanContextFromContext(r.Context()).IsValid() }),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string {
			return providerType + "." + operation(r)
		}),
	)
}

type loggingTransport struct {
	providerType string
	operation    func(*http.Request) string
	next         http.RoundTripper
}

func (t loggingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, start := r.Context(), time.Now()
	log := providers.Logger(ctx).With(slog.String("operation", t.operation(r)))
	log.LogAttrs(ctx, providers.LevelWire, t.providerType+" sending request", slog.Int64("bytes", r.ContentLength))
	response, err := t.next.RoundTrip(r)
	elapsed := slog.Int64("milliseconds", time.Since(start).Milliseconds())
	if err != nil {
		log.LogAttrs(ctx, providers.LevelDetail, t.providerType+" request failed", elapsed, slog.String("error", err.Error()))
		return nil, err
	}
	log.LogAttrs(ctx, providers.LevelDetail, t.providerType+" request", elapsed, slog.Int("status", response.StatusCode))
	return response, nil
}

// maxMessageBytes is longer than any message of a cloud's own.
const maxMessageBytes = 2000

// Truncate shortens text from a response so that it can be part of an error.
func Truncate(text string) string { return plaintext.Truncate(text, maxMessageBytes) }
