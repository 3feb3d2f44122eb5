package web

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/page"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
)

const (
	sampleInterval = 5 * time.Second // as often as the page refreshes
	maxSamples     = int(page.TrafficWindow/sampleInterval) + 1
)

// Traffic keeps the recent values of the gateway's counters for the charts.
type Traffic struct {
	metrics prometheus.Gatherer
	clock   fleetview.Clock

	mu   sync.Mutex
	ring [maxSamples]page.TrafficSample
	next int // counts the samples taken
}

// NewTraffic returns a Traffic with one sample. Call Run for more.
func NewTraffic(metrics prometheus.Gatherer, clock fleetview.Clock) *Traffic {
	t := &Traffic{metrics: metrics, clock: clock}
	t.sample(clock.Now())
	return t
}

// Run takes samples until ctx is done.
func (t *Traffic) Run(ctx context.Context) {
	ticks, stop := t.clock.Ticker(sampleInterval)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case at := <-ticks:
			t.sample(at)
		}
	}
}

// Samples returns a copy of the samples, oldest first.
func (t *Traffic) Samples() []page.TrafficSample {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next < maxSamples {
		return slices.Clone(t.ring[:t.next])
	}
	oldest := t.next % maxSamples
	return slices.Concat(t.ring[oldest:], t.ring[:oldest])
}

func (t *Traffic) sample(at time.Time) {
	s := page.TrafficSample{At: at}
	families, _ := t.metrics.Gather() // another collector's error still leaves the gateway's counters
	for _, family := range families {
		for _, m := range family.GetMetric() {
			for _, label := range m.GetLabel() {
				addCounter(&s, family.GetName(), label.GetName(), label.GetValue(), m.GetCounter().GetValue())
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ring[t.next%maxSamples] = s
	t.next++
}

func addCounter(s *page.TrafficSample, metric, label, value string, n float64) {
	const bytes, requests = "egressfleet_gateway_bytes_total", "egressfleet_gateway_requests_total"
	switch {
	case metric == bytes && value == "sent":
		s.Sent += n
	case metric == bytes && value == "received":
		s.Received += n
	case metric == requests && label == "result" && value != "challenged": // the client repeats it with a login
		s.Requests += n
		switch value {
		case "no_upstream", "upstream_error", "target_error":
			s.Failed += n
		case "bad_request", "unauthorized", "forbidden", "limited":
			s.Refused += n
		}
	}
}
