package soak

import (
	"math"

	"github.com/egressfleet/egressfleet/testsuite/bench/frame"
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
		at, value = append(at, frame.Median(s.at[from:to])), append(value, frame.Median(s.value[from:to]))
	}
	duration := s.at[len(s.at)-1] - s.at[0]
	return frame.Ratio(frame.Slope(at, value)*duration, frame.Median(s.value))
}

// halves returns the median of the second half, with that of the first half as the baseline.
func (s series) halves() frame.Sample {
	middle := len(s.value) / 2
	return frame.Sample{Value: frame.Median(s.value[middle:]), Baseline: frame.Median(s.value[:middle])}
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
func stabilityFigures(enforced bool, size int) (figures []frame.Figure) {
	for _, name := range seriesNames {
		half, rise := frame.RatioAtMost(1+tolerance), frame.AtMost(tolerance)
		if !enforced {
			half, rise = frame.Limit{}, frame.Limit{}
		}
		figures = append(figures,
			// Baseline: the first half after the warm-up.
			frame.Figure{Name: name, Unit: units[name], Limit: half, AtSize: size},
			frame.Figure{Name: name + " growth", Unit: "of median", Limit: rise, AtSize: size})
	}
	return figures
}

// samplesOf computes the samples for stabilityFigures.
func samplesOf(all map[string]*series) frame.Samples {
	samples := frame.Samples{}
	for _, name := range seriesNames {
		s := series{}
		if recorded := all[name]; recorded != nil {
			s = recorded.afterWarmUp()
		}
		samples[name], samples[name+" growth"] = s.halves(), frame.Sample{Value: s.growth()}
	}
	return samples
}
