package runner

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

// Limit is a bound on a figure or on its ratio to the baseline. The zero Limit is always met.
type Limit struct {
	subject   limitSubject
	isMinimum bool
	bound     float64
}

type limitSubject string

const (
	ofRatio limitSubject = "ratio"
	ofValue limitSubject = "figure"
)

// RatioAtLeast requires at least limit times the baseline.
func RatioAtLeast(limit float64) Limit { return Limit{ofRatio, true, limit} }

// RatioAtMost requires at most limit times the baseline.
func RatioAtMost(limit float64) Limit { return Limit{ofRatio, false, limit} }

// AtLeast requires a value of at least limit.
func AtLeast(limit float64) Limit { return Limit{ofValue, true, limit} }

// AtMost requires a value of at most limit.
func AtMost(limit float64) Limit { return Limit{ofValue, false, limit} }

// String formats the limit, such as "ratio >= 0.7". It is empty for the zero Limit.
func (l Limit) String() string {
	if l == (Limit{}) {
		return ""
	}
	sign := "<="
	if l.isMinimum {
		sign = ">="
	}
	return fmt.Sprintf("%s %s %s", l.subject, sign, strconv.FormatFloat(l.bound, 'g', -1, 64))
}

// met reports whether the limit is met. NaN fails every non-zero Limit.
func (l Limit) met(value, ratio float64) bool {
	actual := value
	if l.subject == ofRatio {
		actual = ratio
	}
	switch {
	case l == (Limit{}):
		return true
	case l.isMinimum:
		return actual >= l.bound
	default:
		return actual <= l.bound
	}
}

// Median returns the median, or NaN for no values.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// Percentile returns the nearest-rank percentile, or NaN for no values.
func Percentile(values []float64, percent float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := int(math.Ceil(percent / 100 * float64(len(sorted))))
	return sorted[max(rank, 1)-1]
}

// spread returns the minimum and maximum.
func spread(values []float64) [2]float64 { return [2]float64{slices.Min(values), slices.Max(values)} }

// Ratio returns value/baseline, or NaN if baseline is 0.
func Ratio(value, baseline float64) float64 {
	if baseline == 0 {
		return math.NaN()
	}
	return value / baseline
}

// Timed calls do and returns its duration in seconds.
func Timed(do func() error) (seconds float64, err error) {
	start := time.Now()
	err = do()
	return time.Since(start).Seconds(), err
}
