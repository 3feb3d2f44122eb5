package runner

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"text/tabwriter"
)

// Number is a float64 that is encoded as JSON null if it is NaN or infinite.
type Number float64

// MarshalJSON rounds to six significant digits, which exceeds the precision of any measurement.
func (n Number) MarshalJSON() ([]byte, error) {
	if !n.finite() {
		return []byte("null"), nil
	}
	short, err := strconv.ParseFloat(n.text(), 64)
	if err != nil {
		return nil, err
	}
	return json.Marshal(short)
}

func (n Number) finite() bool { return !math.IsNaN(float64(n)) && !math.IsInf(float64(n), 0) }

const digits = 6

func (n Number) text() string { return strconv.FormatFloat(float64(n), 'g', digits, 64) }

// String rounds the number for the table.
func (n Number) String() string {
	switch v := math.Abs(float64(n)); {
	case !n.finite():
		return "–"
	case v == 0 || v >= 1000:
		return strconv.FormatFloat(float64(n), 'f', 0, 64)
	default:
		return strconv.FormatFloat(float64(n), 'g', 4, 64)
	}
}

// Result is one figure at one size.
type Result struct {
	Bench    string    `json:"bench"` // the part and the figure
	Size     int       `json:"size"`
	Figure   Number    `json:"figure"`
	Baseline Number    `json:"baseline"`
	Ratio    Number    `json:"ratio"`
	Must     string    `json:"must"`
	OK       bool      `json:"ok"`
	Unit     string    `json:"unit"`
	Runs     int       `json:"runs"`
	Spread   [2]Number `json:"spread"` // range of the ratio, or of the figure if there is no baseline
}

// evaluate summarises the samples of one size and checks the limit.
func evaluate(part string, size int, f Figure, samples []Sample) Result {
	var values, baselines, ratios []float64
	for _, s := range samples {
		values, baselines = append(values, s.Value), append(baselines, s.Baseline)
		ratios = append(ratios, Ratio(s.Value, s.Baseline))
	}
	value, baseline, ratio := Median(values), Median(baselines), Median(ratios)
	minMax := spread(ratios)
	if baseline == 0 {
		baseline, minMax = math.NaN(), spread(values)
	}
	return Result{
		Bench: part + " " + f.Name, Size: size, Unit: f.Unit, Runs: len(samples),
		Must: f.Limit.String(), OK: f.Limit.met(value, ratio),
		Figure: Number(value), Baseline: Number(baseline), Ratio: Number(ratio),
		Spread: [2]Number{Number(minMax[0]), Number(minMax[1])},
	}
}

// Print writes a table and then one JSON line per result. It returns the numbers of checked and
// broken limits.
func Print(out io.Writer, results []Result) (checked, broken int, err error) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "bench\tsize\tfigure\tbaseline\tratio\tspread\tmust\t")
	for _, r := range results {
		status := ""
		if r.Must != "" {
			checked++
			status = "ok"
		}
		if !r.OK {
			broken++
			status = "FAIL"
		}
		_, _ = fmt.Fprintf(table, "%s\t%d\t%s %s\t%s\t%s\t%s\t%s\t%s\n", r.Bench, r.Size, r.Figure, r.Unit, r.Baseline,
			r.Ratio, formatRange(r.Spread), r.Must, status)
	}
	if err := table.Flush(); err != nil {
		return checked, broken, err
	}
	lines := json.NewEncoder(out)
	lines.SetEscapeHTML(false)
	for _, r := range results {
		if err := lines.Encode(r); err != nil {
			return checked, broken, err
		}
	}
	return checked, broken, nil
}

func formatRange(s [2]Number) string {
	if !s[0].finite() || !s[1].finite() {
		return ""
	}
	return s[0].String() + " to " + s[1].String()
}
