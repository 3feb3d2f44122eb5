package page

import (
	"math"
	"time"

	"github.com/dustin/go-humanize"
)

// Moment is a formatted time. The zero value renders as nothing.
type Moment struct {
	At   string // RFC 3339, for machines and on hover
	Text string // "3 min ago", "in 20 s"
}

// momentOf formats at relative to now.
func momentOf(now, at time.Time) Moment {
	if at.IsZero() {
		return Moment{}
	}
	m := Moment{At: at.UTC().Format(time.RFC3339)}
	switch since := now.Sub(at); {
	case since < 0:
		m.Text = "in " + formatDuration(-since)
	case since < time.Second:
		m.Text = "now"
	default:
		m.Text = formatDuration(since) + " ago"
	}
	return m
}

// timeOfDay is in UTC, like the page's other times. It adds the date unless that is today's.
func timeOfDay(now, at time.Time) string {
	at = at.UTC()
	if at.Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return at.Format("15:04")
	}
	return at.Format("Jan 2, 15:04")
}

// staleSeconds returns the age of stale data. It is at least 1, because 0 stands for current data.
func staleSeconds(now, asOf time.Time) int { return max(1, int(now.Sub(asOf).Seconds())) }

// durationUnits are short, because most durations are in tables. Each applies to the durations below D.
var durationUnits = []humanize.RelTimeMagnitude{
	{D: time.Second, Format: "1 s"},
	{D: time.Minute, Format: "%d s", DivBy: time.Second},
	{D: time.Hour, Format: "%d min", DivBy: time.Minute},
	{D: humanize.Day, Format: "%d h", DivBy: time.Hour},
	{D: math.MaxInt64, Format: "%d d", DivBy: humanize.Day},
}

// formatDuration rounds d down to its largest unit.
func formatDuration(d time.Duration) string {
	var start time.Time
	return humanize.CustomRelTime(start, start.Add(d), "", "", durationUnits)
}
