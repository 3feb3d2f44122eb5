package retryafter

import (
	"strings"
	"time"
)

// zoneOffsets has UTC, Z and the zone names of RFC 5322, section 4.3. A date in any other zone is unreadable.
// time.Parse must never see a name, because it takes one that it does not know for UTC, which can be hours off.
var zoneOffsets = map[string]string{
	"GMT": "+0000", "UTC": "+0000", "UT": "+0000", "Z": "+0000",
	"EST": "-0500", "EDT": "-0400",
	"CST": "-0600", "CDT": "-0500",
	"MST": "-0700", "MDT": "-0600",
	"PST": "-0800", "PDT": "-0700",
}

// A date is one of dateLayouts followed by one of offsetLayouts, or else asctimeLayout.
var (
	dateLayouts = []string{
		"2 Jan 2006 15:04:05",
		"2 Jan 06 15:04:05",
		"2-Jan-2006 15:04:05",
		"2-Jan-06 15:04:05",
		"2006-01-02T15:04:05",
		"2006-01-02 15:04:05",
	}
	offsetLayouts = []string{" -0700", " -07:00", "Z0700", "Z07:00"}
)

// asctimeLayout is the only one without a zone. RFC 9110, section 5.6.7, defines it as UTC.
const asctimeLayout = "Jan 2 15:04:05 2006"

// parseDate reads a result of splitValues.
func parseDate(text string) (_ time.Time, ok bool) {
	lastWord := strings.LastIndexByte(text, ' ') + 1
	if offset, known := zoneOffsets[text[lastWord:]]; known {
		text = text[:lastWord] + offset
	}
	for _, date := range dateLayouts {
		for _, offset := range offsetLayouts {
			if parsed, err := time.Parse(date+offset, text); err == nil {
				return parsed, true
			}
		}
	}
	parsed, err := time.Parse(asctimeLayout, text)
	return parsed, err == nil
}
