package runner

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMedian(t *testing.T) {
	t.Parallel()
	require.InDelta(t, 3, Median([]float64{9, 1, 3}), 0)
	require.InDelta(t, 2.5, Median([]float64{4, 1, 2, 3}), 0, "an even count averages the middle pair")
	require.True(t, math.IsNaN(Median(nil)))
}

func TestPercentile(t *testing.T) {
	t.Parallel()
	var hundred []float64
	for i := range 100 {
		hundred = append(hundred, float64(100-i))
	}
	require.InDelta(t, 99, Percentile(hundred, 99), 0)
	require.InDelta(t, 1, Percentile(hundred, 0), 0)
	require.InDelta(t, 7, Percentile([]float64{7}, 99), 0)
	require.True(t, math.IsNaN(Percentile(nil, 99)))
}

func TestRatio_IsNaNWithoutBaseline(t *testing.T) {
	t.Parallel()
	require.InDelta(t, 0.5, Ratio(2, 4), 0)
	require.True(t, math.IsNaN(Ratio(2, 0)))
}

func TestLimit_Met(t *testing.T) {
	t.Parallel()
	nan := math.NaN()
	for name, c := range map[string]struct {
		limit        Limit
		value, ratio float64
		want         bool
		text         string
	}{
		"no limit":               {Limit{}, nan, nan, true, ""},
		"ratio at minimum":       {RatioAtLeast(0.7), 0, 0.7, true, "ratio >= 0.7"},
		"ratio below minimum":    {RatioAtLeast(0.7), 9, 0.699, false, "ratio >= 0.7"},
		"NaN ratio with minimum": {RatioAtLeast(0.7), 9, nan, false, "ratio >= 0.7"},
		"ratio at maximum":       {RatioAtMost(2), 9, 2, true, "ratio <= 2"},
		"ratio above maximum":    {RatioAtMost(2), 0, 2.01, false, "ratio <= 2"},
		"NaN ratio with maximum": {RatioAtMost(2), 0, nan, false, "ratio <= 2"},
		"value at maximum":       {AtMost(1), 1, 9, true, "figure <= 1"},
		"value above maximum":    {AtMost(1), 1.1, 0, false, "figure <= 1"},
		"NaN value with maximum": {AtMost(1), nan, 0, false, "figure <= 1"},
		"value at minimum":       {AtLeast(200), 200, 0, true, "figure >= 200"},
		"value below minimum":    {AtLeast(200), 199, 300, false, "figure >= 200"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, c.limit.met(c.value, c.ratio))
			require.Equal(t, c.text, c.limit.String())
		})
	}
}

func TestEvaluate_UsesMedianOfRuns(t *testing.T) {
	t.Parallel()
	f := Figure{Name: "rate", Unit: "1/s", Limit: RatioAtLeast(0.7)}
	// Ratios are computed per run, not from the medians 20 and 30.
	samples := []Sample{{10, 20}, {20, 25}, {80, 100}, {20, 30}, {5, 50}}
	r := evaluate("create", 100, f, samples)
	require.Equal(t, "create rate", r.Bench)
	require.InDelta(t, 20, float64(r.Figure), 0)
	require.InDelta(t, 30, float64(r.Baseline), 0)
	require.InDelta(t, 2.0/3, float64(r.Ratio), 1e-9)
	require.Equal(t, [2]Number{0.1, 0.8}, r.Spread)
	require.Equal(t, "ratio >= 0.7", r.Must)
	require.False(t, r.OK)
	require.Equal(t, 5, r.Runs)
}

func TestEvaluate_WithoutBaseline(t *testing.T) {
	t.Parallel()
	r := evaluate("refresh", 10, Figure{Name: "time", Unit: "s", Limit: AtMost(1)}, []Sample{{0.5, 0}, {0.9, 0}, {2, 0}})
	require.True(t, r.OK)
	require.InDelta(t, 0.9, float64(r.Figure), 0)
	require.False(t, r.Baseline.finite())
	require.False(t, r.Ratio.finite())
	require.Equal(t, [2]Number{0.5, 2}, r.Spread)
}

func TestAlternate_SwapsOrder(t *testing.T) {
	t.Parallel()
	var order strings.Builder
	for iteration := range 4 {
		require.NoError(t, Alternate(iteration,
			func() error { order.WriteString("b"); return nil },
			func() error { order.WriteString("s"); return nil }))
	}
	require.Equal(t, "bssbbssb", order.String())
	failure := errors.New("no")
	require.ErrorIs(t, Alternate(0, func() error { return nil }, func() error { return failure }), failure)
	require.ErrorIs(t, Alternate(1, func() error { return failure }, func() error { return nil }), failure)
}

// linear is a part whose figure is twice the size, and its baseline the size.
func linear(f ...Figure) Part {
	return Part{
		Name: "linear", Size: 100, ShortSize: 10, Figures: f,
		Open: func(_ context.Context, c Config) (Fixture, error) {
			return Fixture{Run: func(context.Context, int) (Samples, error) {
				return Samples{"time": {2 * float64(c.Size), float64(c.Size)}}, nil
			}}, nil
		},
	}
}

func TestMeasure_ChoosesSizesRunsAndLimits(t *testing.T) {
	t.Parallel()
	type outcome struct {
		size, runs int
		ok         bool
	}
	for name, c := range map[string]struct {
		opts   Options
		always bool
		want   []outcome
	}{
		"full":                    {Options{}, false, []outcome{{100, 3, false}}},
		"overridden":              {Options{Sizes: []int{5, 100}, Runs: 2}, false, []outcome{{5, 2, true}, {100, 2, false}}},
		"other size, Always":      {Options{Sizes: []int{5}}, true, []outcome{{5, 3, false}}},
		"short":                   {Options{Short: true}, false, []outcome{{10, 1, true}}},
		"short, Always":           {Options{Short: true}, true, []outcome{{10, 1, false}}},
		"short, at the full size": {Options{Short: true, Sizes: []int{100}}, false, []outcome{{100, 1, true}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			part := linear(Figure{Name: "time", Limit: AtMost(1), Always: c.always})
			open := part.Open
			part.Open = func(ctx context.Context, config Config) (Fixture, error) {
				require.Equal(t, c.opts.Short, config.Short)
				return open(ctx, config)
			}
			c.opts.Progress = io.Discard
			results, err := Measure(t.Context(), part, c.opts)
			require.NoError(t, err)
			var got []outcome
			for _, r := range results {
				got = append(got, outcome{r.Size, r.Runs, r.OK})
			}
			require.Equal(t, c.want, got)
		})
	}
}

func TestCheckComplete_RejectsValueThatIsNotFinite(t *testing.T) {
	t.Parallel()
	for _, value := range []float64{math.NaN(), math.Inf(1)} {
		err := checkComplete(linear(Figure{Name: "time"}), Samples{"time": {Value: value}})
		require.EqualError(t, err, `figure "time" was not measured`)
	}
}

func TestMeasure_RejectsMismatchedFigures(t *testing.T) {
	t.Parallel()
	_, err := Measure(t.Context(), linear(Figure{Name: "time"}, Figure{Name: "memory"}), Options{Progress: io.Discard})
	require.EqualError(t, err, `linear at 100: figure "memory" was not measured`)
	_, err = Measure(t.Context(), linear(), Options{Progress: io.Discard})
	require.EqualError(t, err, "linear at 100: measured 1 figures, but the part declares 0")
}

func TestMeasure_ClosesFixtureAfterError(t *testing.T) {
	t.Parallel()
	failure, closeErr := errors.New("run failed"), errors.New("close failed")
	p := linear(Figure{Name: "time"})
	p.Open = func(context.Context, Config) (Fixture, error) {
		return Fixture{
			Run:   func(context.Context, int) (Samples, error) { return nil, failure },
			Close: func() error { return closeErr },
		}, nil
	}
	_, err := Measure(t.Context(), p, Options{Progress: io.Discard})
	require.ErrorIs(t, err, failure)
	require.ErrorIs(t, err, closeErr)
}

func TestPrint(t *testing.T) {
	t.Parallel()
	results := []Result{
		evaluate("create", 10, Figure{Name: "rate", Unit: "1/s", Limit: RatioAtLeast(0.7)}, []Sample{{1234567, 1000000}}),
		evaluate("create", 10, Figure{Name: "refresh", Unit: "s", Limit: AtMost(1)}, []Sample{{1.5, 0}}),
		evaluate("create", 10, Figure{Name: "bytes", Unit: "B"}, []Sample{{0.1234567, 0}}),
	}
	var out bytes.Buffer
	checked, broken, err := Print(&out, results)
	require.NoError(t, err)
	require.Equal(t, 2, checked)
	require.Equal(t, 1, broken)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	require.Len(t, lines, 7)
	require.Regexp(t, `^bench +size +figure +baseline +ratio +spread +must +$`, lines[0])
	require.Regexp(t, `^create rate +10 +1234567 1/s +1000000 +1.235 +1.235 to 1.235 +ratio >= 0.7 +ok$`, lines[1])
	require.Regexp(t, `^create refresh +10 +1.5 s +– +– +1.5 to 1.5 +figure <= 1 +FAIL$`, lines[2])
	require.JSONEq(t, `{"bench": "create rate", "size": 10, "figure": 1234570, "baseline": 1000000, "ratio": 1.23457,
		"must": "ratio >= 0.7", "ok": true, "unit": "1/s", "runs": 1, "spread": [1.23457, 1.23457]}`, lines[4])
	require.JSONEq(t, `{"bench": "create refresh", "size": 10, "figure": 1.5, "baseline": null, "ratio": null,
		"must": "figure <= 1", "ok": false, "unit": "s", "runs": 1, "spread": [1.5, 1.5]}`, lines[5])
	require.True(t, json.Valid([]byte(lines[6])))
}
