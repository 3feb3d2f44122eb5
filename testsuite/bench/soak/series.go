package soak

import (
	"math"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

// warmUp is the share of the run that is ignored while caches fill and the proxies' ages spread
// out.
const warmUp = 1.0 / 3

// series is a time series.
type series struct {
	at    []float64 // seconds since the start
	value []float64
}

func (s *series) add(at, value float64) {
	s.at, s.value = append(s.at, at), append(s.value, value)
}

func (s series) afterWarmUp() series {
	if len(s.at) == 0 {
		return s
	}
	cutoff := s.at[len(s.at)-1] * warmUp
	for i, at := range s.at {
		if at >= cutoff {
			return series{s.at[i:], s.value[i:]}
		}
	}
	return series{}
}

// blocks is the number of segments in the trend line. Using their medians ignores single spikes.
const blocks = 10

// growth returns the rise of the trend line over the series as a fraction of the median, or NaN
// if there are too few samples.
func (s series) growth() float64 {
	if len(s.at) < blocks {
		return math.NaN()
	}
	var at, value []float64
	for i := range blocks {
		from, to := i*len(s.at)/blocks, (i+1)*len(s.at)/blocks
		at, value = append(at, runner.Median(s.at[from:to])), append(value, runner.Median(s.value[from:to]))
	}
	duration := s.at[len(s.at)-1] - s.at[0]
	return runner.Ratio(runner.Slope(at, value)*duration, runner.Median(s.value))
}

// halves returns the median of the second half, with that of the first half as the baseline.
func (s series) halves() runner.Sample {
	middle := len(s.value) / 2
	return runner.Sample{Value: runner.Median(s.value[middle:]), Baseline: runner.Median(s.value[:middle])}
}

// Names of the series that must not grow.
const (
	rss         = "rss"
	goroutines  = "goroutines"
	descriptors = "descriptors"
	history     = "history"
)

var units = map[string]string{rss: "B", goroutines: "goroutines", descriptors: "files", history: "events"}

// seriesNames is the reporting order.
var seriesNames = []string{rss, goroutines, descriptors, history}

// tolerance is the relative growth that is treated as noise.
const tolerance = 0.1

// stabilityFigures declares the halves and growth figures of each series.
func stabilityFigures(enforced bool, size int) (figures []runner.Figure) {
	for _, name := range seriesNames {
		half, rise := runner.RatioAtMost(1+tolerance), runner.AtMost(tolerance)
		if !enforced {
			half, rise = runner.Limit{}, runner.Limit{}
		}
		figures = append(figures,
			// Baseline: the first half after the warm-up.
			runner.Figure{Name: name, Unit: units[name], Limit: half, AtSize: size},
			runner.Figure{Name: name + " growth", Unit: "of median", Limit: rise, AtSize: size})
	}
	return figures
}

// samplesOf computes the samples for stabilityFigures.
func samplesOf(all map[string]*series) runner.Samples {
	samples := runner.Samples{}
	for _, name := range seriesNames {
		s := series{}
		if recorded := all[name]; recorded != nil {
			s = recorded.afterWarmUp()
		}
		samples[name], samples[name+" growth"] = s.halves(), runner.Sample{Value: s.growth()}
	}
	return samples
}
