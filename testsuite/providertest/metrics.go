package providertest

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

// gatherMetrics returns the default Prometheus registry as text, without runtime metrics.
func (f *fixture) gatherMetrics() string {
	f.Helper()
	families, err := prometheus.DefaultGatherer.Gather()
	require.NoError(f, err)
	var out strings.Builder
	for _, knownSpans := range families {
		if !isRuntimeMetric(knownSpans.GetName()) {
			out.WriteString(knownSpans.String() + "\n")
		}
	}
	return out.String()
}

func isRuntimeMetric(name string) bool {
	return strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") || strings.HasPrefix(name, "promhttp_")
}
