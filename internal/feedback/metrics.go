package feedback

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Metrics counts reports and bans. No label contains a domain. A nil *Metrics does nothing.
type Metrics struct {
	registry    prometheus.Registerer
	reports     *prometheus.CounterVec
	lostReports prometheus.Counter
	evictedBans prometheus.Gauge
}

// NewMetrics registers the metrics of one Store.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		registry: r,
		reports: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_feedback_reports_total", Help: "Client reports accepted, by kind.",
		}, []string{"kind"}),
		lostReports: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_feedback_lost_total",
			Help: "Reports dropped because the send queue was full.",
		}),
		evictedBans: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_feedback_bans_dropped",
			Help: "Bans evicted before expiry because the ban list was full.",
		}),
	}
	for _, kind := range v1.ReportKinds() {
		m.reports.WithLabelValues(string(kind))
	}
	r.MustRegister(m.reports, m.lostReports, m.evictedBans)
	return m
}

func (m *Metrics) registerGauges(b *Store) {
	if m == nil {
		return
	}
	m.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "egressfleet_feedback_bans", Help: "Active bans (domain and exit IP) in this process.",
		}, func() float64 { return float64(b.bans.countActive(b.clock.Now())) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "egressfleet_feedback_waiting", Help: "Reports queued for sending to Temporal.",
		}, func() float64 { return float64(b.queued()) }),
	)
}

func (m *Metrics) countReport(kind v1.ReportKind) {
	if m != nil {
		m.reports.WithLabelValues(string(kind)).Inc()
	}
}

func (m *Metrics) countLost() {
	if m != nil {
		m.lostReports.Inc()
	}
}

func (m *Metrics) setEvicted(n int64) {
	if m != nil {
		m.evictedBans.Set(float64(n))
	}
}
