package feedback

import "github.com/prometheus/client_golang/prometheus"

// Metrics counts the actions caused by feedback. A nil *Metrics records nothing.
type Metrics struct{ actions, refusals *prometheus.CounterVec }

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		actions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_feedback_actions_total", Help: "Holds and replacements caused by client reports.",
		}, []string{"provider", "verdict"}),
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_feedback_refusals_total",
			Help: "Holds and replacements refused by a budget or the floor.",
		}, []string{"provider", "verdict", "why"}),
	}
	r.MustRegister(m.actions, m.refusals)
	return m
}

func (m *Metrics) acted(d Decision) {
	if m != nil {
		m.actions.WithLabelValues(d.Provider, d.Action).Inc()
	}
}

func (m *Metrics) refused(d Decision) {
	if m != nil {
		m.refusals.WithLabelValues(d.Provider, d.Action, d.Refused).Inc()
	}
}
