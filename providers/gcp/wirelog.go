package gcp

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// discardLogger silences Google's client. GOOGLE_SDK_GO_LOGGING_LEVEL would otherwise make it
// write requests, including user-data, to stderr.
func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// withWireLog logs each request and response at LevelWire. It omits headers, bodies and the
// endpoint's prefix, all of which may hold secrets.
func withWireLog(next http.RoundTripper) http.RoundTripper {
	return roundTrip(func(r *http.Request) (*http.Response, error) {
		ctx, start := r.Context(), time.Now()
		log := providers.Logger(ctx).With(slog.String("method", r.Method), slog.String("resource", resourceOf(r)))
		log.LogAttrs(ctx, providers.LevelWire, "gcp request",
			slog.String("query", r.URL.RawQuery), slog.Int64("bytes", r.ContentLength))
		response, err := next.RoundTrip(r)
		elapsed := slog.Int64("milliseconds", time.Since(start).Milliseconds())
		if err != nil {
			log.LogAttrs(ctx, providers.LevelWire, "gcp request failed", elapsed, slog.String("error", err.Error()))
			return nil, err
		}
		log.LogAttrs(ctx, providers.LevelWire, "gcp response", elapsed, slog.Int("status", response.StatusCode),
			slog.Int64("bytes", response.ContentLength), slog.String("type", response.Header.Get("Content-Type")))
		return response, nil
	})
}

// resourceOf returns the request path from "projects/" onwards.
func resourceOf(r *http.Request) string {
	if n := strings.LastIndex(r.URL.Path, "/projects/"); n >= 0 {
		return r.URL.Path[n+1:]
	}
	return ""
}
