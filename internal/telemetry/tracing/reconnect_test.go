package tracing

import (
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// collector accepts exports over HTTP and gRPC.
type collector struct {
	request atomic.Pointer[http.Request] // the latest
	refuses atomic.Bool
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	c.request.Store(r)
	switch {
	case c.refuses.Load():
		w.WriteHeader(http.StatusBadRequest)
	case r.Header.Get("Content-Type") == "application/grpc":
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		_, _ = w.Write(make([]byte, 5)) // an empty message
	}
}

func TestExporter_ReconnectsOnlyAfterAFailure(t *testing.T) {
	for _, protocol := range protocols() {
		t.Run(protocol, func(t *testing.T) {
			c, host := startCollector(t, true)
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://"+host)
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", protocol)
			inner, err := environment(os.Getenv).newExporter(t.Context())
			require.NoError(t, err)
			exporter := &reconnectingExporter{env: os.Getenv, current: inner}
			spans := tracetest.SpanStubs{{Name: "create"}}.Snapshots()

			require.NoError(t, exporter.ExportSpans(t.Context(), spans))
			first := c.request.Load().RemoteAddr
			c.refuses.Store(true)
			require.Error(t, exporter.ExportSpans(t.Context(), spans))
			require.Equal(t, first, c.request.Load().RemoteAddr)

			c.refuses.Store(false)
			// The pool drops a closed connection in the background.
			succeeds := func() bool { return exporter.ExportSpans(t.Context(), spans) == nil }
			require.Eventually(t, succeeds, time.Minute, time.Millisecond)
			require.NotEqual(t, first, c.request.Load().RemoteAddr)
			require.NoError(t, exporter.Shutdown(t.Context()))
		})
	}
}
