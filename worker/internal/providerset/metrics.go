package providerset

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/providers/registry"
)

// ReloadMetrics records the outcome of loading the providers file.
type ReloadMetrics struct {
	failed  prometheus.Gauge
	reloads *prometheus.CounterVec
	success prometheus.Gauge
}

// NewReloadMetrics registers the metrics.
func NewReloadMetrics(reg prometheus.Registerer) *ReloadMetrics {
	m := &ReloadMetrics{
		failed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_providers_reload_failed",
			Help: "1 if the providers file or its credentials failed to load " +
				"and the previous providers remain active.",
		}),
		reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_providers_reloads_total",
			Help: "Providers file loads, including the first. " +
				"A persistent error counts once.",
		}, []string{"result"}),
		success: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_providers_reload_success_timestamp_seconds",
			Help: "Unix time of the last successful load, or 0.",
		}),
	}
	for _, result := range []string{"ok", "failed"} {
		m.reloads.WithLabelValues(result) // start at 0, so that rate() sees the first increment
	}
	reg.MustRegister(m.failed, m.reloads, m.success)
	return m
}

func (m *ReloadMetrics) observe(o registry.Outcome) {
	if o.Err != nil {
		m.failed.Set(1)
		m.reloads.WithLabelValues("failed").Inc()
		return
	}
	m.failed.Set(0)
	m.reloads.WithLabelValues("ok").Inc()
	m.success.Set(float64(o.At.UnixMilli()) / 1000)
}
