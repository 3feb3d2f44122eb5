package tracing

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// collector accepts exports over HTTP and gRPC.
type collector struct {
	client  atomic.Pointer[string] // the address of the latest connection
	refuses atomic.Bool
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	c.client.Store(&r.RemoteAddr)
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
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			c := new(collector)
			server := httptest.NewUnstartedServer(c)
			server.EnableHTTP2 = true
			server.StartTLS()
			defer server.Close()
			roots := filepath.Join(t.TempDir(), "roots.pem")
			certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
			require.NoError(t, os.WriteFile(roots, certificate, 0o600))
			t.Setenv("OTEL_TRACES_EXPORTER", "otlp")
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", roots)
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", server.URL)
			t.Setenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", protocol)
			inner, err := autoexport.NewSpanExporter(t.Context())
			require.NoError(t, err)
			exporter := &reconnectingExporter{current: inner}
			spans := tracetest.SpanStubs{{Name: "create"}}.Snapshots()

			require.NoError(t, exporter.ExportSpans(t.Context(), spans))
			first := *c.client.Load()
			c.refuses.Store(true)
			require.Error(t, exporter.ExportSpans(t.Context(), spans))
			require.Equal(t, first, *c.client.Load())

			c.refuses.Store(false)
			// The pool drops a closed connection in the background.
			succeeds := func() bool { return exporter.ExportSpans(t.Context(), spans) == nil }
			require.Eventually(t, succeeds, time.Minute, time.Millisecond)
			require.NotEqual(t, first, *c.client.Load())
			require.NoError(t, exporter.Shutdown(t.Context()))
		})
	}
}
