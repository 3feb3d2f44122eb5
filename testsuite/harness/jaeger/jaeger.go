// Package jaeger runs Jaeger for a test and queries its traces.
package jaeger

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

const (
	soon = time.Minute // generous: the machine may be busy
	tick = 100 * time.Millisecond
)

// Server is an in-memory Jaeger on loopback.
type Server struct {
	t               testing.TB
	query, otlpPort int // ports
}

// Start returns a Jaeger that is ready and ends with the test. `make tool-jaeger` builds it.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{t: t, query: port(t), otlpPort: port(t)}
	at := func(port int) string { return fmt.Sprintf("{endpoint: \"127.0.0.1:%d\"}", port) }
	file := filepath.Join(t.TempDir(), "jaeger.yaml")
	require.NoError(t, os.WriteFile(file, []byte("service:\n  extensions: [jaeger_storage, jaeger_query]\n"+
		"  pipelines:\n    traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}\n"+
		"  telemetry:\n    metrics: {level: none}\n    logs: {level: error}\n"+
		"extensions:\n  jaeger_query:\n    storage: {traces: memory}\n    grpc: "+at(port(t))+"\n    http: "+at(s.query)+
		"\n  jaeger_storage:\n    backends:\n      memory: {memory: {max_traces: 10000}}\n"+
		"receivers:\n  otlp:\n    protocols:\n      http: "+at(s.otlpPort)+"\n"+
		"exporters:\n  jaeger_storage_exporter: {trace_storage: memory}\n"), 0o600))
	s.run(file)
	require.Eventually(t, func() bool {
		status, _ := s.ask("/api/services")
		return status == http.StatusOK
	}, soon, tick, "Jaeger answers")
	return s
}

func (s *Server) run(file string) {
	root, err := devserver.Root()
	require.NoError(s.t, err)
	var log bytes.Buffer
	cmd := exec.Command(filepath.Join(root, "bin", "jaeger"), "--config", file) //nolint:gosec,noctx // ended below
	cmd.Env = append(os.Environ(), "OTEL_TRACES_SAMPLER=always_off")            // it would trace itself
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(s.t, cmd.Start(), "`make tool-jaeger` builds it")
	s.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if s.t.Failed() {
			s.t.Log(log.String())
		}
	})
}

func port(t testing.TB) int {
	t.Helper()
	p, err := ports.Take()
	require.NoError(t, err)
	return p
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
	status, raw := s.ask("/api/traces?" + query.Encode())
	require.Equal(s.t, http.StatusOK, status, raw)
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

// ask returns status and body; status 0 when nobody listens.
func (s *Server) ask(path string) (int, string) {
	at := fmt.Sprintf("http://127.0.0.1:%d%s", s.query, path)
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, at, nil)
	require.NoError(s.t, err)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	raw, err := io.ReadAll(res.Body)
	require.NoError(s.t, err)
	return res.StatusCode, string(raw)
}
