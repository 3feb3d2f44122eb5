// Package jaeger runs Jaeger for a test and queries its traces.
package jaeger

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// Server is an in-memory Jaeger on loopback.
type Server struct {
	t        *testing.T
	query    fleettest.API
	otlpPort int
}

const config = `service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines:
    traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}
  telemetry:
    metrics: {level: none}
    logs: {level: error}
extensions:
  jaeger_query:
    storage: {traces: memory}
    grpc: {endpoint: "127.0.0.1:%d"}
    http: {endpoint: "127.0.0.1:%d"}
  jaeger_storage:
    backends:
      memory: {memory: {max_traces: 10000}}
receivers:
  otlp:
    protocols:
      http: {endpoint: "127.0.0.1:%d"}
exporters:
  jaeger_storage_exporter: {trace_storage: memory}
`

// Start runs bin/jaeger until the test ends, and waits until it is ready.
func Start(t *testing.T) *Server {
	t.Helper()
	env := fleettest.New(t)
	env.Setenv("OTEL_TRACES_SAMPLER", "always_off") // Jaeger would trace itself
	s := &Server{t: t, query: env.API, otlpPort: fleettest.Port(t)}
	file := env.Write("jaeger.yaml", fmt.Sprintf(config, fleettest.Port(t), env.APIPort, s.otlpPort))
	process := fleettest.Start(t, env.Command("jaeger", "--config", file))
	process.WaitUntil(func() bool { return s.query.Status("/api/services") == http.StatusOK })
	return s
}

// Env returns the variables that make a process export its spans to s promptly.
func (s *Server) Env() []string {
	return []string{
		"OTEL_BSP_SCHEDULE_DELAY=100",
		fmt.Sprintf("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://127.0.0.1:%d/v1/traces", s.otlpPort),
	}
}

// Traces returns the traces that contain a span with the given tags, and the raw response.
func (s *Server) Traces(tags map[string]string) (found []Trace, raw string) {
	s.t.Helper()
	encodedTags, err := json.Marshal(tags)
	require.NoError(s.t, err)
	query := url.Values{"service": {"egressfleet"}, "limit": {"1000"}, "lookback": {"1h"}}
	if len(tags) > 0 {
		query.Set("tags", string(encodedTags))
	}
	raw = string(s.query.Expect(http.StatusOK, http.MethodGet, "/api/traces?"+query.Encode(), nil))
	var response struct {
		Data []Trace `json:"data"`
	}
	require.NoError(s.t, json.Unmarshal([]byte(raw), &response))
	return response.Data, raw
}

// RequestTrace returns the trace of an API request for the named proxy, or an empty Trace.
func (s *Server) RequestTrace(method, name string) Trace {
	s.t.Helper()
	found, _ := s.Traces(map[string]string{"proxy.name": name})
	for _, t := range found {
		for _, root := range t.Roots() {
			if root.OperationName == method+" "+route {
				return t
			}
		}
	}
	return Trace{}
}
