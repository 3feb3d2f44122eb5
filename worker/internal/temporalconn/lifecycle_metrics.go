package temporalconn

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// lifecycleBuckets range, in seconds, from starting a local process to a deletion stuck for a
// day.
func lifecycleBuckets() []float64 {
	return []float64{1, 2.5, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 4 * 3600, 24 * 3600}
}

// lifecycleMetrics is a Temporal metrics handler that records the proxy workflow's timers as
// histograms labelled only by provider. Other metrics go to the embedded handler. The SDK
// suppresses metrics during replay.
type lifecycleMetrics struct {
	client.MetricsHandler
	histograms map[string]*prometheus.HistogramVec // by name
	provider   string
}

// NewLifecycleMetrics registers the histograms. It initialises a series for each provider, so
// that rate() sees the first observation.
func NewLifecycleMetrics(
	reg prometheus.Registerer, next client.MetricsHandler, providers ...string,
) client.MetricsHandler {
	l := lifecycleMetrics{MetricsHandler: next, histograms: map[string]*prometheus.HistogramVec{}}
	for name, help := range map[string]string{
		proxy.TimeToRunning: "Time until an instance runs with an address, from the request or the " +
			"previous instance's loss or replacement.",
		proxy.TimeToGone: "Time from a delete request until no resources remain.",
	} {
		l.histograms[name] = prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: name, Help: help, Buckets: lifecycleBuckets(),
		}, []string{proxy.LabelProvider})
		for _, provider := range providers {
			l.histograms[name].WithLabelValues(provider)
		}
		reg.MustRegister(l.histograms[name])
	}
	return l
}

// WithTags records the provider tag and passes all tags on.
func (l lifecycleMetrics) WithTags(tags map[string]string) client.MetricsHandler {
	l.MetricsHandler = l.MetricsHandler.WithTags(tags)
	if provider, ok := tags[proxy.LabelProvider]; ok {
		l.provider = provider
	}
	return l
}

// Timer returns a lifecycle histogram, or delegates to the embedded handler.
func (l lifecycleMetrics) Timer(name string) client.MetricsTimer {
	if h, ok := l.histograms[name]; ok {
		return histogramTimer{h.WithLabelValues(l.provider)}
	}
	return l.MetricsHandler.Timer(name)
}

// histogramTimer adapts a histogram to client.MetricsTimer.
type histogramTimer struct{ prometheus.Observer }

// Record observes d in seconds.
func (o histogramTimer) Record(d time.Duration) { o.Observe(d.Seconds()) }
