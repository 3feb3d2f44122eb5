package gc

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// SweepMetrics exports the results of garbage collection and the last success of drift sweeps,
// which share a metric family. A nil *SweepMetrics records nothing.
type SweepMetrics struct {
	succeeded *prometheus.GaugeVec
	found     *prometheus.GaugeVec
	deleted   *prometheus.CounterVec
	refused   *prometheus.GaugeVec
	lastRun   *prometheus.GaugeVec
}

// NewSweepMetrics creates the metrics and registers them with r.
func NewSweepMetrics(r prometheus.Registerer) *SweepMetrics {
	m := &SweepMetrics{
		succeeded: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_sweep_last_success_timestamp_seconds",
			Help: "Unix time at which this worker last completed a sweep of the provider.",
		}, []string{"sweep", "provider"}),
		found: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_gc_found",
			Help: "Resources in the last sweep: listed, living (owned), young (too new), doubts (uncertain), orphans.",
		}, []string{"provider", "kind"}),
		deleted: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gc_deleted_total", Help: "Orphan deletions accepted by the backend.",
		}, []string{"provider"}),
		refused: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_gc_refused", Help: "1 if the last sweep exceeded the delete limit and was refused.",
		}, []string{"provider"}),
	}
	m.lastRun = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "egressfleet_gc_timestamp_seconds",
		Help: "Unix time of this worker's last orphan sweep of the provider, including refused sweeps.",
	}, []string{"provider"})
	r.MustRegister(m.succeeded, m.found, m.deleted, m.refused, m.lastRun)
	return m
}

// RecordSuccess sets the last success time of the named sweep to now.
func (m *SweepMetrics) RecordSuccess(sweep, provider string) {
	if m != nil {
		m.succeeded.WithLabelValues(sweep, provider).Set(float64(time.Now().Unix()))
	}
}

func (m *SweepMetrics) observe(r SweepReport) {
	if m == nil {
		return
	}
	for kind, n := range map[string]int{
		"listed": r.Listed, "living": r.Owned, "young": r.TooNew, "doubts": r.Uncertain, "orphans": r.Orphans,
	} {
		m.found.WithLabelValues(r.Provider, kind).Set(float64(n))
	}
	m.deleted.WithLabelValues(r.Provider).Add(float64(r.Deleted))
	refused := 0.0
	if r.Refused != "" {
		refused = 1
	}
	m.refused.WithLabelValues(r.Provider).Set(refused)
	m.lastRun.WithLabelValues(r.Provider).Set(float64(time.Now().Unix()))
	if r.Refused == "" {
		m.RecordSuccess("orphan-gc", r.Provider)
	}
}
