package problems

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// maxAge is how long a status counts as current. It leaves room for sources that run into their timeouts.
const maxAge = 3 * supervision.StatusInterval

var (
	problemsDesc = prometheus.NewDesc("egressfleet_problems",
		"Problems in this process's status. A kind has a series only while it has a problem.",
		[]string{"kind", "severity"}, nil)
	staleDesc = prometheus.NewDesc("egressfleet_problems_stale",
		"1 while problems may be missing, because this process's status or its view of the fleet is not current.",
		nil, nil)
)

// Metrics exports the latest status, so a scrape never waits for Temporal or a peer. The zero value is ready for use.
//
// It exports no zeros for the kinds without a problem, because no process can see every kind. An old status keeps its
// problems, so that their alerts do not resolve while the process hangs.
type Metrics struct {
	latest atomic.Pointer[snapshot]
}

type snapshot struct {
	at      time.Time
	isStale bool
	counts  map[series]int
}

type series struct{ kind, severity string }

// Set replaces the status.
func (m *Metrics) Set(s v1.FleetStatus) {
	counts := map[series]int{}
	for _, p := range s.Problems {
		counts[series{kind: p.Kind, severity: string(p.Severity)}]++
	}
	m.latest.Store(&snapshot{at: time.Now(), isStale: s.Stale, counts: counts})
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(out chan<- *prometheus.Desc) {
	out <- problemsDesc
	out <- staleDesc
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	latest := m.latest.Load()
	if latest == nil {
		latest = &snapshot{isStale: true}
	}
	for s, count := range latest.counts {
		out <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(count), s.kind, s.severity)
	}

	stale := 0.0
	if latest.isStale || time.Since(latest.at) > maxAge {
		stale = 1
	}
	out <- prometheus.MustNewConstMetric(staleDesc, prometheus.GaugeValue, stale)
}
