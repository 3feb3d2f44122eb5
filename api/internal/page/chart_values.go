package page

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// chartCharacters is how many characters of values fit across a chart. The style sheet scales their font to match.
const chartCharacters = 50

// barValues labels the bars of a chart.
type barValues struct {
	Items []barValue // without the empty bars
	Width string     // of a bar and its gap, as a percentage
	// IsCrowded is true if the values would overlap. Each then shows only while its bar is hovered or tapped.
	IsCrowded bool
}

type barValue struct {
	Text        string // "120"
	Description string // "120 (3 failed) in 5 min, from 09:30 UTC"
	// Left, Middle and Top are percentages of the chart's size.
	Left, Middle, Top string
}

// pointText words one measure of a bar, as a bare value and in full.
type pointText func(v1.TrafficPoint) (value, description string)

func requestsText(p v1.TrafficPoint) (value, description string) {
	value = humanize.Comma(p.Requests)
	if p.Failures == 0 {
		return value, value
	}
	return value, fmt.Sprintf("%s (%s failed)", value, humanize.Comma(p.Failures))
}

func bytesText(p v1.TrafficPoint) (value, description string) {
	value = traffictext.Bytes(float64(p.Bytes))
	return value, value
}

// values labels the bars whose heights are counts.
func (b *bars) values(now time.Time, counts []int64, text pointText) *barValues {
	percent := func(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }
	width := 1 / float64(len(counts))
	peak := float64(slices.Max(counts))

	values := &barValues{Width: percent(width)}
	for i, count := range counts {
		if count <= 0 {
			continue
		}
		value, description := text(b.points[i])
		began := timeOfDay(now, b.startOf(i))
		values.Items = append(values.Items, barValue{
			Text:        value,
			Description: fmt.Sprintf("%s in %s, from %s UTC", description, formatDuration(b.length), began),
			Left:        percent(float64(i) * width),
			Middle:      percent((float64(i) + 0.4) * width), // the last fifth is the gap
			Top:         percent(1 - float64(count)/peak),
		})
		if (len([]rune(value))+1)*len(counts) > chartCharacters {
			values.IsCrowded = true
		}
	}
	return values
}
