package health

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics exports the results of health rounds. A nil *Metrics records nothing.
type Metrics struct {
	proxies  *prometheus.GaugeVec
	breaker  *prometheus.GaugeVec
	replaced *prometheus.CounterVec
	lastRun  *prometheus.GaugeVec
}

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		proxies: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_health_proxies",
			Help: "Proxies by outcome of the last health round: passed, failed or undecided.",
		}, []string{"provider", "outcome"}),
		breaker: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_health_breaker_open",
			Help: "1 while a mass failure suspends the provider's health replacements.",
		}, []string{"provider"}),
		replaced: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_health_replacements_total", Help: "Replacements requested for unhealthy proxies.",
		}, []string{"provider"}),
		lastRun: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "egressfleet_health_timestamp_seconds",
			Help: "Unix time at which this worker last recorded a health round for the provider.",
		}, []string{"provider"}),
	}
	r.MustRegister(m.proxies, m.breaker, m.replaced, m.lastRun)
	return m
}

func (m *Metrics) observe(n Summary) {
	if m == nil {
		return
	}
	for outcome, count := range map[string]int{
		"passed": n.Tally.Passed, "failed": n.Tally.Failed, "undecided": n.Tally.Undecided,
	} {
		m.proxies.WithLabelValues(n.Provider, outcome).Set(float64(count))
	}
	open := 0.0
	if n.Breaker {
		open = 1
	}
	m.breaker.WithLabelValues(n.Provider).Set(open)
	m.replaced.WithLabelValues(n.Provider).Add(float64(n.Replaced))
	m.lastRun.WithLabelValues(n.Provider).Set(float64(time.Now().Unix()))
}

// NoteHealth records a round in this worker's metrics, which workflow code cannot access.
func (a *Activities) NoteHealth(_ context.Context, providers []Summary) error {
	for _, n := range providers {
		a.Metrics.observe(n)
	}
	return nil
}

// Summary is one provider's result in a round.
type Summary struct {
	Provider string `json:"provider"`
	Tally    Tally  `json:"tally"`
	Breaker  bool   `json:"breaker"`
	Replaced int    `json:"replaced,omitempty"`
}
