package page

import (
	"fmt"
	"time"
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

// staleSeconds returns the age of stale data. It is at least 1, because 0 stands for current data.
func staleSeconds(now, asOf time.Time) int { return max(1, int(now.Sub(asOf).Seconds())) }

const day = 24 * time.Hour

// formatDuration rounds d down to its largest unit.
func formatDuration(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{day, "d"}, {time.Hour, "h"}, {time.Minute, "min"}} {
		if d >= unit.size {
			return fmt.Sprintf("%d %s", d/unit.size, unit.name)
		}
	}
	return fmt.Sprintf("%d s", max(1, d/time.Second))
}
