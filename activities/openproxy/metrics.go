package openproxy

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics exports the results of open-proxy checks. A nil *Metrics records nothing.
type Metrics struct {
	open    *prometheus.GaugeVec
	lastRun prometheus.Gauge
}

// Summary is the input of NoteOpenProxies.
type Summary struct {
	Counts map[string]Counts `json:"counts,omitempty"` // by provider
	// Complete is true if the second prober checked every proxy.
	Complete bool `json:"whole"`
}

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_open_proxies",
			Help: "Proxies that accepted an unauthorised client in the last check this worker recorded.",
		}, []string{"provider"}),
		lastRun: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_open_proxy_check_timestamp_seconds",
			Help: "Unix time at which this worker last recorded a complete open-proxy check; 0 if never.",
		}),
	}
	r.MustRegister(m.open, m.lastRun)
	return m
}

// observe clears a provider's count only after a complete check.
func (m *Metrics) observe(n Summary) {
	if m == nil {
		return
	}
	if n.Complete {
		m.open.Reset()
		m.lastRun.Set(float64(time.Now().Unix()))
	}
	for provider, counts := range n.Counts {
		if n.Complete || counts.Open > 0 {
			m.open.WithLabelValues(provider).Set(float64(counts.Open))
		}
	}
}
