package activities

import "github.com/prometheus/client_golang/prometheus"

// Metrics counts the actions caused by feedback. A nil *Metrics records nothing.
type FeedbackMetrics struct{ actions, refusals *prometheus.CounterVec }

// NewMetrics creates the metrics and registers them with r.
func NewFeedbackMetrics(r prometheus.Registerer) *FeedbackMetrics {
	m := &FeedbackMetrics{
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

func (m *FeedbackMetrics) acted(v FeedbackVerdict) {
	if m != nil {
		m.actions.WithLabelValues(v.Provider, v.Do).Inc()
	}
}

func (m *FeedbackMetrics) refused(v FeedbackVerdict) {
	if m != nil {
		m.refusals.WithLabelValues(v.Provider, v.Do, v.Refused).Inc()
	}
}
