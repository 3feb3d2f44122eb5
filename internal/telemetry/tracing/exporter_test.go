package tracing

import (
	"encoding/pem"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/egressfleet/egressfleet/internal/telemetry"
)

func protocols() []string { return []string{"http/protobuf", "http/json", "grpc"} }

// startCollector starts a collector, and returns it and its host and port. With TLS, the exporters trust it.
func startCollector(t *testing.T, useTLS bool) (*collector, string) {
	t.Helper()
	c := new(collector)
	server := httptest.NewUnstartedServer(c)
	t.Cleanup(server.Close)
	if useTLS {
		server.EnableHTTP2 = true
		server.StartTLS()
		roots := filepath.Join(t.TempDir(), "roots.pem")
		certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		require.NoError(t, os.WriteFile(roots, certificate, 0o600))
		t.Setenv("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", roots)
	} else {
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
	}
	return c, server.Listener.Addr().String()
}

// export sends a span with the given OTEL_EXPORTER_OTLP_* variables, and returns the request that the collector got.
// In the variables, HOST stands for the collector's host and port.
func export(t *testing.T, protocol string, useTLS bool, variables ...string) *http.Request {
	t.Helper()
	c, host := startCollector(t, useTLS)
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
	for _, variable := range variables {
		suffix, value, _ := strings.Cut(variable, "=")
		t.Setenv("OTEL_EXPORTER_OTLP_"+suffix, strings.ReplaceAll(value, "HOST", host))
	}
	exporter, err := environment(os.Getenv).newExporter(t.Context())
	require.NoError(t, err)
	require.NoError(t, exporter.ExportSpans(t.Context(), tracetest.SpanStubs{{Name: "create"}}.Snapshots()))
	require.NoError(t, exporter.Shutdown(t.Context()))
	return c.request.Load()
}

func TestExporter_UsesTLSIfTheSchemeAsksForIt(t *testing.T) {
	for name, tt := range map[string]struct {
		variables []string
		wantTLS   bool
	}{
		"http":                   {[]string{"ENDPOINT=http://HOST"}, false},
		"https":                  {[]string{"ENDPOINT=https://HOST"}, true},
		"http, not insecure":     {[]string{"ENDPOINT=http://HOST", "INSECURE=false"}, false},
		"http, insecure":         {[]string{"ENDPOINT=http://HOST", "INSECURE=TRUE"}, false},
		"https, insecure":        {[]string{"ENDPOINT=https://HOST", "INSECURE=true"}, true},
		"https, traces insecure": {[]string{"ENDPOINT=HTTPS://HOST", "TRACES_INSECURE=true"}, true},
		"traces https, insecure": {[]string{"TRACES_ENDPOINT=https://HOST", "INSECURE=true"}, true},
		"both for traces":        {[]string{"TRACES_ENDPOINT=https://HOST", "TRACES_INSECURE=true"}, true},
		"traces have priority":   {[]string{"ENDPOINT=http://HOST", "TRACES_ENDPOINT=https://HOST"}, true},
		"no scheme, insecure":    {[]string{"ENDPOINT=//HOST", "INSECURE=true"}, false},
	} {
		for _, protocol := range protocols() {
			t.Run(name+"/"+protocol, func(t *testing.T) {
				request := export(t, protocol, tt.wantTLS, tt.variables...)
				require.Equal(t, tt.wantTLS, request.TLS != nil)
			})
		}
	}
}

func TestExporter_SendsJSONIfAskedTo(t *testing.T) {
	request := export(t, "grpc", false, "ENDPOINT=http://HOST", "TRACES_PROTOCOL=http/json")
	require.Equal(t, "application/json", request.Header.Get("Content-Type"))
}

func TestExporter_SendsTheWellFormedHeadersAndNoLogin(t *testing.T) {
	for _, protocol := range protocols() {
		t.Run(protocol, func(t *testing.T) {
			request := export(t, protocol, false, "ENDPOINT=http://user:password@HOST",
				"HEADERS=Mistyped: 1, Key = Basic%20a+b==,Escape=%zz")
			require.Equal(t, "Basic a+b==", request.Header.Get("Key"))
			for _, name := range []string{"Authorization", "Mistyped", "Escape"} {
				require.NotContains(t, request.Header, name)
			}
		})
	}
}

func TestLimitBatcher_ChangesOnlyHarmfulValues(t *testing.T) {
	options := sdktrace.BatchSpanProcessorOptions{MaxQueueSize: math.MaxInt, MaxExportBatchSize: 512}
	limitBatcher(&options)
	require.Equal(t, sdktrace.BatchSpanProcessorOptions{
		BatchTimeout: minBatchDelay, MaxQueueSize: maxQueuedSpans, MaxExportBatchSize: 512,
	}, options)
}

// envExportOneSpan makes TestOpen_WarnsOnceOfAMistakeWithoutItsValue act as the worker.
const envExportOneSpan = "TEST_EXPORT_ONE_SPAN"

// OpenTelemetry has global state, and writes to the standard error by default, so each case needs a process.
func TestOpen_WarnsOnceOfAMistakeWithoutItsValue(t *testing.T) {
	if os.Getenv(envExportOneSpan) != "" {
		exportOneSpan(t)
		return
	}

	const (
		secret = "made-up-key"
		otlp   = "OTEL_EXPORTER_OTLP_"
		isOff  = "tracing is off: .*OTEL_TRACES_EXPORTER"
	)
	for _, tt := range []struct {
		variables string // separated by "|"; HOST stands for the collector
		want      string // the only line of output, if any
		exports   bool
	}{
		{"OTEL_METRICS_EXPORTER=" + secret + "|OTEL_LOGS_EXPORTER=otlp|OTEL_PROPAGATORS=b3", "", true},
		{"OTEL_SDK_DISABLED=no", "", true},
		{"OTEL_SDK_DISABLED=true|OTEL_TRACES_EXPORTER=zipkin", "", false},
		{"OTEL_TRACES_EXPORTER=None", "", false},
		{"OTEL_BSP_MAX_QUEUE_SIZE=9223372036854775807", "", true},
		{"OTEL_TRACES_EXPORTER=console,otlp", isOff, false},
		{"OTEL_TRACES_EXPORTER=otlp_proto_http", isOff, false},
		{"OTEL_TRACES_EXPORTER=https://" + secret, isOff, false},
		{otlp + "TRACES_PROTOCOL=" + secret, "tracing is off: .*protocol", false},
		{"OTEL_RESOURCE_ATTRIBUTES=team=crawl,", "OTEL_RESOURCE_ATTRIBUTES", true},
		{"OTEL_RESOURCE_ATTRIBUTES=key: " + secret, "OTEL_RESOURCE_ATTRIBUTES", true},
		{"OTEL_RESOURCE_ATTRIBUTES=key=%zz" + secret, "resource attribute", true},
		{"OTEL_TRACES_SAMPLER=" + secret, "sampler", true},
		{"OTEL_TRACES_SAMPLER=traceidratio|OTEL_TRACES_SAMPLER_ARG=" + secret, "sampler argument", true},
		{"OTEL_BSP_SCHEDULE_DELAY=" + secret, "OTEL_BSP_SCHEDULE_DELAY", true},
		{otlp + "COMPRESSION=" + secret, otlp + "COMPRESSION", true},
		{otlp + "TIMEOUT=" + secret + "|OTEL_TRACES_SAMPLER=x", otlp + "TIMEOUT.*sampler", true},
		{otlp + "CERTIFICATE=/" + secret, "cannot read tls ca cert", true},
		{otlp + "CLIENT_CERTIFICATE=/dev/null|" + otlp + "CLIENT_KEY=" + secret, "cannot read tls client key", true},
		{otlp + "HEADERS=Authorization: Bearer " + secret, otlp + "HEADERS", true},
		{otlp + "HEADERS=Authorization: Basic " + secret + "==", otlp + "HEADERS", true},
		{otlp + "HEADERS=Authorization=Bearer " + secret + "%zz", otlp + "HEADERS", true},
		{otlp + "TRACES_HEADERS=Authorization=Bearer," + secret, otlp + "TRACES_HEADERS", true},
		{otlp + "HEADERS=Authorization=" + secret + "%0A", "spans were not exported.*(?i:authorization)", false},
		{otlp + "ENDPOINT=http://user:" + secret + "%zz@HOST", otlp + "ENDPOINT", true},
		{otlp + "TRACES_ENDPOINT=user:" + secret + "@HOST", otlp + "TRACES_ENDPOINT contains an @", false},
		{otlp + "TRACES_ENDPOINT=grpc://user:" + secret + "@HOST", otlp + "TRACES_ENDPOINT contains an @", false},
	} {
		for _, protocol := range protocols() {
			t.Run(protocol+"/"+tt.variables, func(t *testing.T) {
				c, host := startCollector(t, false)
				worker := exec.CommandContext(t.Context(), os.Args[0],
					"-test.run=^TestOpen_WarnsOnceOfAMistakeWithoutItsValue$")
				worker.Env = []string{
					envExportOneSpan + "=1", otlp + "PROTOCOL=" + protocol, otlp + "TRACES_ENDPOINT=http://" + host,
					"GORACE=atexit_sleep_ms=0", // the race detector otherwise waits for a second at each exit
				}
				if !tt.exports {
					worker.Env = append(worker.Env, "OTEL_BSP_EXPORT_TIMEOUT=500") // gRPC retries a bad address until then
				}
				worker.Env = append(worker.Env, strings.Split(strings.ReplaceAll(tt.variables, "HOST", host), "|")...)
				var stderr strings.Builder
				worker.Stderr = &stderr
				stdout, err := worker.Output()
				output := stderr.String()

				require.NoError(t, err, "%s%s", stdout, output)
				require.NotContains(t, output, secret)
				if tt.want == "" {
					require.Empty(t, output)
				} else {
					require.Regexp(t, `^.*level=WARN.*`+tt.want+`.*\n$`, output)
				}
				require.Equal(t, tt.exports, c.request.Load() != nil)
			})
		}
	}
}

// exportOneSpan does what a worker does with its environment.
func exportOneSpan(t *testing.T) {
	t.Helper()
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	traces := Open(t.Context(), Options{Getenv: os.Getenv, Log: log, Warn: func(text string) { log.Warn(text) }})
	_, err := telemetry.NewMeter(prometheus.NewRegistry())
	require.NoError(t, err)
	_, span := traces.Requests().Tracer("").Start(t.Context(), "create")
	span.End()
	if traces != nil {
		require.NoError(t, traces.provider.Shutdown(t.Context()))
	}
}
