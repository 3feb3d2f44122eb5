package decorators

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/providers"
)

var (
	_ providers.Provider    = (*measured)(nil)
	_ providers.Unwrapper   = (*measured)(nil)
	_ providers.Inventorier = (*measuredInventory)(nil)
	_ providers.Preparer    = (*measuredPreparer)(nil)
)

// Metrics holds the collectors that all providers share.
type Metrics struct {
	requests  *prometheus.CounterVec
	durations *prometheus.HistogramVec
}

// durationBuckets range, in seconds, from a local call to the five-minute limit of a blocking
// Create.
func durationBuckets() []float64 {
	return []float64{.005, .025, .1, .5, 1, 2.5, 5, 10, 30, 60, 120, 300}
}

// NewMetrics registers the collectors with reg. It panics if they are already registered.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_provider_requests_total",
			Help: "Provider calls by operation and error class (ok on success).",
		}, []string{"provider", "op", "class"}),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "egressfleet_provider_request_duration_seconds",
			Help:    "Duration of provider calls, including failed ones.",
			Buckets: durationBuckets(),
		}, []string{"provider", "op"}),
	}
	reg.MustRegister(m.requests, m.durations)
	return m
}

type measured struct {
	providers.Provider
	name    string
	metrics *Metrics
}

// measuredInventory extends measured for an Inventorier.
type measuredInventory struct {
	*measured
	inner providers.Inventorier
}

// measuredPreparer is a separate layer, so that it works with or without measuredInventory.
type measuredPreparer struct {
	providers.Provider
	measured *measured
	inner    providers.Preparer
}

// WithMetrics counts and times each call to p. Inventory is recorded as "list".
func WithMetrics(p providers.Provider, name string, metrics *Metrics) providers.Provider {
	m := &measured{Provider: p, name: name, metrics: metrics}
	var out providers.Provider = m
	if inner, ok := providers.As[providers.Inventorier](p); ok {
		out = &measuredInventory{measured: m, inner: inner}
	}
	if inner, ok := providers.As[providers.Preparer](p); ok {
		out = &measuredPreparer{Provider: out, measured: m, inner: inner}
	}
	return out
}

func (m *measuredPreparer) Unwrap() providers.Provider { return m.Provider }

func (m *measuredPreparer) Prepare(ctx context.Context, req providers.CreateRequest) (err error) {
	defer m.measured.observe(providers.OpPrepare, time.Now(), &err)
	return m.inner.Prepare(ctx, req)
}

func (m *measured) Unwrap() providers.Provider { return m.Provider }

func (m *measured) Create(ctx context.Context, req providers.CreateRequest) (id string, err error) {
	defer m.observe(providers.OpCreate, time.Now(), &err)
	return m.Provider.Create(ctx, req)
}

func (m *measured) Get(ctx context.Context, id string) (found *providers.Instance, err error) {
	defer m.observe(providers.OpGet, time.Now(), &err)
	return m.Provider.Get(ctx, id)
}

func (m *measured) Delete(ctx context.Context, id string) (err error) {
	defer m.observe(providers.OpDelete, time.Now(), &err)
	return m.Provider.Delete(ctx, id)
}

func (m *measured) ListByTag(ctx context.Context) (list []providers.Instance, err error) {
	defer m.observe(providers.OpList, time.Now(), &err)
	return m.Provider.ListByTag(ctx)
}

func (m *measuredInventory) Inventory(ctx context.Context) (all providers.Inventory, err error) {
	defer m.observe(providers.OpList, time.Now(), &err)
	return m.inner.Inventory(ctx)
}

// observe takes err by pointer, because deferred arguments are evaluated before the call runs.
func (m *measured) observe(op string, start time.Time, err *error) {
	m.metrics.requests.WithLabelValues(m.name, op, result(*err)).Inc()
	m.metrics.durations.WithLabelValues(m.name, op).Observe(time.Since(start).Seconds())
}
