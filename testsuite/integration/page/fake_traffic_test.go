//go:build tools

package page

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/page"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
)

const sampleInterval = 5 * time.Second

// historyClock makes the server take a whole window of past samples when it starts.
type historyClock struct{ fleetview.SystemClock }

func (c historyClock) Ticker(period time.Duration) (<-chan time.Time, func()) {
	if period != sampleInterval {
		return c.SystemClock.Ticker(period)
	}
	ticks := make(chan time.Time, page.TrafficWindow/sampleInterval+1)
	for ago := page.TrafficWindow; ago >= 0; ago -= sampleInterval {
		ticks <- c.Now().Add(-ago)
	}
	return ticks, func() {}
}

// fakeTraffic returns gateway counters that grow whenever they are read.
func fakeTraffic() prometheus.Gatherer {
	registry := prometheus.NewRegistry()
	add := func(name, label, value string, increase func(step float64) float64) {
		var step, total float64
		registry.MustRegister(prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: "egressfleet_gateway_" + name, ConstLabels: prometheus.Labels{label: value}},
			func() float64 {
				step++
				total += math.Floor(increase(step))
				return total
			}))
	}
	load := func(step float64) float64 { return 150 + step + 60*math.Sin(step/9) + 18*math.Sin(step*step) }
	add("requests_total", "result", "ok", load)
	add("requests_total", "result", "target_error", func(s float64) float64 { return 14 * math.Exp(-(s-70)*(s-70)/12) })
	add("requests_total", "result", "unauthorized", func(s float64) float64 { return max(0, 22*math.Sin(s/4)-19) })
	add("bytes_total", "direction", "received", func(s float64) float64 { return load(s) * (52e3 + 9e3*math.Sin(s/2)) })
	add("bytes_total", "direction", "sent", func(s float64) float64 { return load(s) * 4e3 })
	return registry
}
