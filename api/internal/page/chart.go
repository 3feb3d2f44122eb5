package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	// The size of a bar in the viewBox of the template "chart", including the gap that follows it.
	barWidth, barHeight = 10, 50
	// minBars keeps a single step from looking like a solid block.
	minBars = 3
	// maxBars keeps the bars apart on a phone.
	maxBars = 72
)

// chart is a total with the bars of its history.
type chart struct {
	Title, Total string
	Failed       string // the total's failures, if there are any
	From, To     string // the ends of the axis, such as "09:30" and "09:45 UTC"
	Peak         string // the highest bar, such as "120 in 5 min"
	Width        int    // of the viewBox
	// Bars and FailedBars are SVG paths on one scale.
	Bars, FailedBars string
	Values           *barValues
}

// chartsOf returns the charts of requests and bytes.
func chartsOf(now time.Time, total v1.Traffic, history v1.TrafficHistory) []chart {
	requests := chart{Title: "Requests", Total: requestCount(total)}
	bytes := chart{Title: "Bytes", Total: traffictext.Bytes(float64(total.SentBytes + total.ReceivedBytes))}
	var failures int64
	for _, n := range total.Failures {
		failures += n
	}
	if failures > 0 {
		requests.Failed = humanize.Comma(failures)
	}
	if history.StepSeconds <= 0 || len(history.Points) == 0 {
		return []chart{requests, bytes}
	}

	b, isRecent := recentBars(now, total, history)
	if !isRecent {
		b = barsOf(now, history)
	}
	b.trim()
	perBar := " in " + formatDuration(b.length)
	requests.From = timeOfDay(now, b.startOf(0))
	end := b.end
	if end.After(now) { // the present bar has only begun
		end = now
	}
	requests.To = timeOfDay(now, end) + " UTC"
	requests.Width = len(b.points) * barWidth
	counts := b.column(func(p v1.TrafficPoint) int64 { return p.Requests })
	peak := slices.Max(counts)
	requests.Peak = humanize.Comma(peak) + perBar
	requests.Values = b.values(now, counts, requestsText)
	requests.Bars = barsPath(counts, peak, barWidth, barHeight)
	counts = b.column(func(p v1.TrafficPoint) int64 { return p.Failures })
	requests.FailedBars = barsPath(counts, peak, barWidth, barHeight)

	bytes.From = requests.From
	bytes.To = requests.To
	bytes.Width = requests.Width
	counts = b.column(func(p v1.TrafficPoint) int64 { return p.Bytes })
	peak = slices.Max(counts)
	bytes.Peak = traffictext.Bytes(float64(peak)) + perBar
	bytes.Values = b.values(now, counts, bytesText)
	bytes.Bars = barsPath(counts, peak, barWidth, barHeight)
	return []chart{requests, bytes}
}

// bars is a history without gaps, oldest first.
type bars struct {
	length time.Duration     // of each
	end    time.Time         // of the last one
	points []v1.TrafficPoint // without their times
}

func (b *bars) startOf(i int) time.Time { return b.end.Add(-time.Duration(len(b.points)-i) * b.length) }

func (b *bars) column(field func(v1.TrafficPoint) int64) []int64 {
	counts := make([]int64, len(b.points))
	for i, p := range b.points {
		counts[i] = field(p)
	}
	return counts
}

// trim drops the empty bars at both ends, so that the traffic fills the chart. A crawl of ten minutes would be a
// sliver on an axis that ends now, some hours later.
func (b *bars) trim() {
	for len(b.points) > minBars && b.points[0] == (v1.TrafficPoint{}) {
		b.points = b.points[1:]
	}
	for len(b.points) > minBars && b.points[len(b.points)-1] == (v1.TrafficPoint{}) {
		b.points = b.points[:len(b.points)-1]
		b.end = b.end.Add(-b.length)
	}
}

// recentBars returns the short steps of the last 10 minutes, if they hold all of the history. The statistics do not
// say when a step began, so the times of these bars can be early by up to one step.
func recentBars(now time.Time, t v1.Traffic, history v1.TrafficHistory) (b bars, holdAll bool) {
	steps := len(t.RecentRequests)
	if steps == 0 || len(t.RecentFailures) != steps || len(t.RecentBytes) != steps {
		return b, false
	}
	var older v1.TrafficPoint
	for _, p := range history.Points {
		older.Requests += p.Requests
		older.Bytes += p.Bytes
	}
	b.length = traffictext.RecentTime / time.Duration(steps)
	b.end = now
	for i := range steps {
		p := v1.TrafficPoint{Requests: t.RecentRequests[i], Failures: t.RecentFailures[i], Bytes: t.RecentBytes[i]}
		b.points = append(b.points, p)
		older.Requests -= p.Requests
		older.Bytes -= p.Bytes
	}
	return b, older.Requests <= 0 && older.Bytes <= 0
}

// barsOf needs a history with a step and at least one point. Its last bar contains the present.
func barsOf(now time.Time, history v1.TrafficHistory) bars {
	step := time.Duration(history.StepSeconds) * time.Second
	span := min(history.Points[len(history.Points)-1].At.Sub(history.Points[0].At), humanize.Day)
	stepsPerBar := max(1, (int(span/step)+maxBars-1)/maxBars)
	b := bars{length: time.Duration(stepsPerBar) * step}
	count := int(humanize.Day/b.length) + 1 // the present bar has only begun
	b.points = make([]v1.TrafficPoint, count)
	present := now.Truncate(b.length)
	b.end = present.Add(b.length)
	for _, p := range history.Points {
		// Another gateway's clock may be ahead or behind, so a point beyond the axis goes to its end.
		age := int(present.Sub(p.At.Truncate(b.length)) / b.length)
		bar := &b.points[count-1-min(max(age, 0), count-1)]
		bar.Requests += p.Requests
		bar.Failures += p.Failures
		bar.Bytes += p.Bytes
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
