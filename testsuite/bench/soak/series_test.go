package soak

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

// sampled returns 30 minutes of samples of value, a function of seconds.
func sampled(value func(at float64) float64) *series {
	s := &series{}
	for at := 10.0; at <= 1800; at += 10 {
		s.add(at, value(at))
	}
	return s
}

// brokenFigures returns the figures that break their limits when the named series is s and the
// others are constant.
func brokenFigures(t *testing.T, name string, s *series) (figures []string) {
	t.Helper()
	all := map[string]*series{}
	for _, other := range seriesNames {
		all[other] = sampled(func(float64) float64 { return 100 })
	}
	all[name] = s
	part := runner.Part{
		Name: "soak", Sizes: []int{size}, Runs: 1, Figures: stabilityFigures(true, size),
		Open: func(context.Context, int) (runner.Fixture, error) {
			return runner.Fixture{Run: func(context.Context, int) (runner.Samples, error) { return samplesOf(all), nil }}, nil
		},
	}
	results, err := runner.Measure(t.Context(), part, runner.Options{Progress: io.Discard})
	require.NoError(t, err)
	require.Len(t, results, 2*len(seriesNames))
	for _, r := range results {
		require.NotEmpty(t, r.Must, r.Bench)
		if !r.OK {
			figures = append(figures, r.Bench)
		}
	}
	return figures
}

func TestStabilityFigures_DetectGrowthAndIgnoreNoise(t *testing.T) {
	t.Parallel()
	noise := func() func() float64 {
		r := rand.New(rand.NewPCG(1, 2))
		return func() float64 { return 2*r.Float64() - 1 }
	}
	linear := func(slope float64) func(float64) float64 { return func(at float64) float64 { return 600 + at*slope } }
	for name, c := range map[string]struct {
		value func(float64) float64
		want  []string
	}{
		"constant":                 {linear(0), nil},
		"decreasing":               {linear(-0.1), nil},
		"one goroutine per create": {linear(0.29), []string{"soak goroutines", "soak goroutines growth"}},
		"slow growth":              {linear(0.09), []string{"soak goroutines growth"}},
		"growth within tolerance":  {linear(0.02), nil},
		"a leak in noise": {func() func(float64) float64 {
			n := noise()
			return func(at float64) float64 { return 600 + 0.29*at + 120*n() }
		}(), []string{"soak goroutines", "soak goroutines growth"}},
		"20% noise without a trend": {func() func(float64) float64 {
			n := noise()
			return func(float64) float64 { return 600 + 120*n() }
		}(), nil},
		"asymptotic warm-up": {func(at float64) float64 { return 600 * (1 - math.Exp(-at/120)) }, nil},
		"doubles during the warm-up": {func(at float64) float64 {
			return 600 * (1 + math.Min(at/600, 1))
		}, nil},
		"one step after the warm-up": {func(at float64) float64 {
			if at < 1200 {
				return 600
			}
			return 700
		}, []string{"soak goroutines", "soak goroutines growth"}},
		"sawtooth": {func(at float64) float64 { return 600 + 100*math.Mod(at, 120)/120 }, nil},
		"one peak": {func(at float64) float64 {
			return map[bool]float64{true: 6000, false: 600}[at == 1500]
		}, nil},
		"NaN samples": {func(float64) float64 {
			return math.NaN()
		}, []string{"soak goroutines", "soak goroutines growth"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, brokenFigures(t, goroutines, sampled(c.value)))
		})
	}
	for _, name := range seriesNames {
		require.Len(t, brokenFigures(t, name, sampled(linear(20))), 2, name)
		require.Len(t, brokenFigures(t, name, nil), 2, "%s has no samples", name)
		require.Len(t, brokenFigures(t, name, &series{[]float64{10}, []float64{600}}), 2, "%s has one sample", name)
	}
}

func TestParseDuration(t *testing.T) {
	t.Parallel()
	d, err := parseDuration("")
	require.NoError(t, err)
	require.Equal(t, 30*time.Minute, d)
	d, err = parseDuration("5m")
	require.NoError(t, err)
	require.Equal(t, 5*time.Minute, d)
	for _, bad := range []string{"5", "2m", "-5m", "long"} {
		_, err := parseDuration(bad)
		require.ErrorContains(t, err, "SOAK=", bad)
	}
	for _, f := range stabilityFigures(false, size) {
		require.Empty(t, f.Limit, "a short run has no limits")
	}
}
