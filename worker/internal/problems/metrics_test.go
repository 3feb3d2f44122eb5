package problems

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// scrape returns the values by the name of the metric and the values of its labels.
func scrape(t *testing.T, m *Metrics) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m)
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			name := family.GetName()
			for _, label := range metric.GetLabel() {
				name += " " + label.GetValue()
			}
			values[name] = metric.GetGauge().GetValue()
		}
	}
	return values
}

func TestMetrics_CountProblemsAndNeverShowStaleGoodNews(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stale = "egressfleet_problems_stale"
		m := new(Metrics)
		require.Equal(t, map[string]float64{stale: 1}, scrape(t, m), "before the first status")

		m.Set(v1.FleetStatus{Problems: []v1.FleetProblem{
			{Kind: v1.ProblemSiteFailing, Severity: v1.SeverityCritical, Site: "a.example"},
			{Kind: v1.ProblemSiteFailing, Severity: v1.SeverityCritical, Site: "b.example"},
			{Kind: v1.ProblemSiteFailing, Severity: v1.SeverityWarning, Site: "c.example"},
		}})
		want := map[string]float64{
			"egressfleet_problems SiteFailing critical": 2,
			"egressfleet_problems SiteFailing warning":  1,
			stale: 0,
		}
		require.Equal(t, want, scrape(t, m))

		<-time.After(maxAge + time.Second)
		want[stale] = 1
		require.Equal(t, want, scrape(t, m), "while the next status hangs")

		m.Set(v1.FleetStatus{Stale: true})
		require.Equal(t, map[string]float64{stale: 1}, scrape(t, m), "with an old view of the fleet")

		m.Set(v1.FleetStatus{})
		require.Equal(t, map[string]float64{stale: 0}, scrape(t, m))
	})
}
