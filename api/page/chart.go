package page

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/traffictext"
)

// TrafficWindow is the time that the charts cover. fleet.html states it too.
const TrafficWindow = 10 * time.Minute

// The size of a chart's viewBox in fleet.html.
const chartWidth, chartHeight = 600, 100

// TrafficSample holds the gateway's counters at one time.
type TrafficSample struct {
	At             time.Time
	Requests       float64
	Failed         float64 // for lack of a working upstream or target
	Refused        float64 // because of the client's request, login or limits
	Sent, Received float64 // bytes, as the client sees them
}

// Chart plots rates over the TrafficWindow, from zero to their peak.
type Chart struct {
	Title     string
	Now, Peak string // such as "12/s"; Now sums the series
	Series    []Series
}

// Series is one line of a chart.
type Series struct {
	Label, Total string
	Tone         Tone
	Line, Area   string // SVG points; empty if the rate was always zero
}

// counter selects a series from the samples.
type counter struct {
	label string
	tone  Tone
	read  func(TrafficSample) float64
}

func trafficCharts(now time.Time, samples []TrafficSample) []Chart {
	if samples == nil {
		return nil
	}
	for len(samples) > 0 && now.Sub(samples[0].At) > TrafficWindow {
		samples = samples[1:]
	}
	p := plot{now, samples}
	return []Chart{
		p.chart("Requests", formatCount, counter{"total", Wait, func(s TrafficSample) float64 { return s.Requests }}),
		p.chart("Errors", formatCount,
			counter{"failed", Bad, func(s TrafficSample) float64 { return s.Failed }},
			counter{"refused", Warn, func(s TrafficSample) float64 { return s.Refused }}),
		p.chart("Bytes", traffictext.Bytes,
			counter{"received", Good, func(s TrafficSample) float64 { return s.Received }},
			counter{"sent", Wait, func(s TrafficSample) float64 { return s.Sent }}),
	}
}

type plot struct {
	now     time.Time
	samples []TrafficSample
}

func (p plot) chart(title string, format func(float64) string, counters ...counter) Chart {
	var latest, peak float64
	for _, c := range counters {
		for i := 1; i < len(p.samples); i++ {
			peak = max(peak, p.rate(c, i))
		}
		if last := len(p.samples) - 1; last > 0 {
			latest += p.rate(c, last)
		}
	}
	chart := Chart{Title: title, Now: format(latest) + "/s", Peak: format(peak) + "/s"}
	for _, c := range counters {
		s := Series{Label: c.label, Tone: c.tone, Total: format(p.total(c))}
		if p.total(c) > 0 && peak > 0 {
			s.Line, s.Area = p.points(c, peak)
		}
		chart.Series = append(chart.Series, s)
	}
	return chart
}

// rate returns the increase per second in the interval that ends with sample i.
func (p plot) rate(c counter, i int) float64 {
	before, after := p.samples[i-1], p.samples[i]
	if !after.At.After(before.At) { // the clock was set back
		return 0
	}
	return (c.read(after) - c.read(before)) / after.At.Sub(before.At).Seconds()
}

func (p plot) total(c counter) float64 {
	if len(p.samples) == 0 {
		return 0
	}
	return c.read(p.samples[len(p.samples)-1]) - c.read(p.samples[0])
}

// points needs at least two samples. The first has no rate of its own, so it takes the second's.
func (p plot) points(c counter, peak float64) (line, area string) {
	x := func(s TrafficSample) float64 {
		return chartWidth * (1 - p.now.Sub(s.At).Seconds()/TrafficWindow.Seconds())
	}
	points := make([]string, len(p.samples))
	for i, s := range p.samples {
		points[i] = fmt.Sprintf("%.0f,%.0f", x(s), chartHeight*(1-p.rate(c, max(i, 1))/peak))
	}
	line = strings.Join(points, " ")
	first, last := x(p.samples[0]), x(p.samples[len(p.samples)-1])
	return line, fmt.Sprintf("%.0f,%d %s %.0f,%d", first, chartHeight, line, last, chartHeight)
}

// formatCount keeps one decimal below 10.
func formatCount(n float64) string {
	if n >= 10 {
		return thousands(int(n + 0.5))
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0")
}
