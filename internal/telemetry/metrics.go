package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	otelprometheus "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

const (
	readHeaderTimeout = 5 * time.Second
	// stopTimeout lets a scrape in flight finish.
	stopTimeout = 2 * time.Second
)

// NewRegistry returns a registry with the Go runtime, process and build info collectors.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(NewBuildInfo(), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// NewBuildInfo returns egressfleet_build_info, which is 1.
func NewBuildInfo() *prometheus.GaugeVec {
	info := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "egressfleet_build_info", Help: "Always 1; the labels give the versions.",
	}, []string{"version", "goversion"})
	info.WithLabelValues(Version(), runtime.Version()).Set(1)
	return info
}

// latencyBuckets range, in seconds, from a local call to a long activity. OpenTelemetry's
// default buckets assume milliseconds.
func latencyBuckets() []float64 {
	return []float64{.005, .025, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300}
}

// NewMeter returns an OpenTelemetry meter that exports to r, with histograms in seconds. Call it
// at most once per registry.
func NewMeter(r prometheus.Registerer) (metric.Meter, error) {
	exporter, err := otelprometheus.New(otelprometheus.WithRegisterer(r),
		otelprometheus.WithoutScopeInfo(), otelprometheus.WithoutTargetInfo())
	if err != nil {
		return nil, err
	}
	seconds := sdkmetric.NewView(sdkmetric.Instrument{Kind: sdkmetric.InstrumentKindHistogram}, sdkmetric.Stream{
		Aggregation: sdkmetric.AggregationExplicitBucketHistogram{Boundaries: latencyBuckets()},
	})
	return sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter), sdkmetric.WithView(seconds)).
		Meter("temporal-sdk-go"), nil
}

// MetricsHandler serves /metrics, /healthz and /readyz, so that processes without the API also have health checks.
func MetricsHandler(r *prometheus.Registry, ready func() bool, log *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	get := func(path string, h http.HandlerFunc) {
		mux.Handle("GET "+path, h)
		mux.Handle("GET "+path+"/{$}", h)
	}
	get("/metrics", promhttp.InstrumentMetricHandler(r, promhttp.HandlerFor(r, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError),
	})).ServeHTTP)
	get("/healthz", func(http.ResponseWriter, *http.Request) {})
	get("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !ready() {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
		}
	})
	return mux
}

// ServeMetrics serves handler on l. When ctx is done, it closes l and returns nil.
func ServeMetrics(ctx context.Context, l net.Listener, handler http.Handler, log *slog.Logger) error {
	s := &http.Server{
		Handler: handler, ReadHeaderTimeout: readHeaderTimeout,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		_ = s.Shutdown(grace)
	})
	err := s.Serve(l)
	if !stop() { // wait for Shutdown, because Serve returns as soon as it starts
		<-stopped
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}
