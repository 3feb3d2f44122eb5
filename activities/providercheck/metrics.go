package providercheck

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics exports the results of provider checks. A nil *Metrics records nothing.
type Metrics struct {
	mu                sync.Mutex
	exported          map[string]bool
	up, left          *prometheus.GaugeVec
	duration, lastRun *prometheus.GaugeVec
}

// NewMetrics creates the metrics and registers them with r.
func NewMetrics(r prometheus.Registerer) *Metrics {
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "egressfleet_provider_" + name, Help: help}, labels)
	}
	m := &Metrics{
		exported: map[string]bool{},
		up:       gauge("target_up", "1 if the provider target was usable at its last check.", "provider", "target"),
		left: gauge("target_left", "Quota remaining at the target's last check.",
			"provider", "target", "resource"),
		duration: gauge("check_duration_seconds", "Duration of the provider's last check.", "provider"),
		lastRun: gauge("check_timestamp_seconds",
			"Unix time at which this worker last checked the provider.", "provider"),
	}
	r.MustRegister(m.up, m.left, m.duration, m.lastRun)
	return m
}

// observe replaces the series of the checked providers. If all were checked, it also removes the
// series of providers that are no longer configured.
func (m *Metrics) observe(results []Result, all bool) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	seen := map[string]bool{}
	for _, res := range results {
		seen[res.Provider] = true
		if res.Supported {
			m.set(res)
		}
	}
	for provider := range m.exported {
		if all && !seen[provider] {
			m.remove(provider)
		}
	}
}

func (m *Metrics) remove(provider string) {
	labels := prometheus.Labels{"provider": provider}
	m.up.DeletePartialMatch(labels)
	m.left.DeletePartialMatch(labels)
	m.duration.DeletePartialMatch(labels)
	m.lastRun.DeletePartialMatch(labels)
	delete(m.exported, provider)
}

func (m *Metrics) set(res Result) {
	m.exported[res.Provider] = true
	m.up.DeletePartialMatch(prometheus.Labels{"provider": res.Provider})
	m.left.DeletePartialMatch(prometheus.Labels{"provider": res.Provider})
	for _, target := range res.Targets {
		up := 0.0
		if target.Ready {
			up = 1
		}
		m.up.WithLabelValues(res.Provider, target.Target).Set(up)
		for resource, left := range target.Left {
			m.left.WithLabelValues(res.Provider, target.Target, resource).Set(left)
		}
	}
	m.duration.WithLabelValues(res.Provider).Set(res.Took.Seconds())
	m.lastRun.WithLabelValues(res.Provider).Set(float64(time.Now().Unix()))
}
