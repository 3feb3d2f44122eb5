package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	// The size of a bar in the viewBox of the template "chart", including the gap that follows it.
	barWidth, barHeight = 10, 50
	// minBars keeps a single step from filling the chart.
	minBars = 12
	// maxBars keeps the bars apart on a phone.
	maxBars = 72
)

// chartSpans are the times that a chart may cover. It takes the shortest that holds all of the history,
// because a crawl of ten minutes would be a sliver on an axis of 24 hours.
var chartSpans = []time.Duration{time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, day}

// chart is a total with the bars of its history.
type chart struct {
	Title, Total string
	Failed       string // the total's failures, if there are any
	From         string // the start of the axis, such as "3 h ago"
	Peak         string // the highest bar, such as "120 in 5 min"
	Width        int    // of the viewBox
	// Bars and FailedBars are SVG paths on one scale.
	Bars, FailedBars string
}

// chartsOf returns the charts of requests and bytes.
func chartsOf(now time.Time, total v1.Traffic, history v1.TrafficHistory) []chart {
	requests := chart{Title: "Requests", Total: thousands(int(total.Requests))}
	bytes := chart{Title: "Bytes", Total: traffictext.Bytes(float64(total.SentBytes + total.ReceivedBytes))}
	var failures int64
	for _, n := range total.Failures {
		failures += n
	}
	if failures > 0 {
		requests.Failed = thousands(int(failures))
	}
	if history.StepSeconds <= 0 || len(history.Points) == 0 {
		return []chart{requests, bytes}
	}

	b := barsOf(now, history)
	perBar := " in " + formatDuration(b.length)
	requests.From = formatDuration(b.span) + " ago"
	if b.span == day {
		requests.From = "24 h ago"
	}
	requests.Width = len(b.requests) * barWidth
	peak := slices.Max(b.requests)
	requests.Peak = thousands(int(peak)) + perBar
	requests.Bars = barsPath(b.requests, peak, barWidth, barHeight)
	requests.FailedBars = barsPath(b.failures, peak, barWidth, barHeight)

	bytes.From = requests.From
	bytes.Width = requests.Width
	peak = slices.Max(b.bytes)
	bytes.Peak = traffictext.Bytes(float64(peak)) + perBar
	bytes.Bars = barsPath(b.bytes, peak, barWidth, barHeight)
	return []chart{requests, bytes}
}

// bars is a history without gaps, oldest first. The last bar contains the present.
type bars struct {
	span, length              time.Duration // of all bars, and of each
	requests, failures, bytes []int64
}

// barsOf needs a history with a step and at least one point.
func barsOf(now time.Time, history v1.TrafficHistory) bars {
	step := time.Duration(history.StepSeconds) * time.Second
	b := bars{span: day}
	for _, span := range chartSpans {
		if span >= minBars*step && now.Sub(history.Points[0].At) < span {
			b.span = span
			break
		}
	}
	steps := max(1, int(b.span/step))
	stepsPerBar := (steps + maxBars - 1) / maxBars
	b.length = time.Duration(stepsPerBar) * step
	count := int(b.span/b.length) + 1 // the present bar has only begun
	b.requests = make([]int64, count)
	b.failures = make([]int64, count)
	b.bytes = make([]int64, count)
	present := now.Truncate(b.length)
	for _, p := range history.Points {
		// Another gateway's clock may be ahead or behind, so a point beyond the axis goes to its end.
		age := int(present.Sub(p.At.Truncate(b.length)) / b.length)
		i := count - 1 - min(max(age, 0), count-1)
		b.requests[i] += p.Requests
		b.failures[i] += p.Failures
		b.bytes[i] += p.Bytes
	}
	return b
}

// barsPath draws a bar for each count, and leaves a fifth of its width as a gap. It rounds up, so that a
// single failure is visible.
func barsPath(counts []int64, peak int64, width int, height int64) string {
	var path strings.Builder
	for i, n := range counts {
		if n > 0 && peak > 0 {
			tall := (n*height + peak - 1) / peak
			fmt.Fprintf(&path, "M%d %dv-%dh%dv%dz", i*width, height, tall, width-width/5, tall)
		}
	}
	return path.String()
}
