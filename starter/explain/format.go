package explain

import (
	"fmt"
	"strings"
	"time"
	"unicode"
)

const (
	day            = 24 * time.Hour
	maxQuotedRunes = 400
)

// formatDuration spells out d in the largest unit that fits at least twice.
func formatDuration(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 2*time.Minute:
		return plural(int(d/time.Second), "second")
	case d < 2*time.Hour:
		return plural(int(d/time.Minute), "minute")
	case d < 2*day:
		return plural(int(d/time.Hour), "hour")
	default:
		return plural(int(d/day), "day")
	}
}

func plural(n int, unit string) string {
	if n == 1 {
		return "1 " + unit
	}
	return fmt.Sprintf("%d %ss", n, unit)
}

// quoted returns a sentence that quotes text, or "" if text is empty.
func quoted(label, text string) string {
	text = cleanMessage(text)
	if text == "" {
		return ""
	}
	return fmt.Sprintf(" %s: “%s”.", label, text)
}

// cleanMessage returns text as one printable line of limited length. It drops the workflow's
// note about the next attempt, which Explanation.Next covers.
func cleanMessage(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	for _, suffix := range []string{
		"; next attempt at ", "; retrying until ", "; fix the spec or the provider configuration",
		"; no more calls until ", "; looking again until ", // before workflow version 10
	} {
		text, _, _ = strings.Cut(text, suffix)
	}
	runes := []rune(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text))
	if len(runes) > maxQuotedRunes {
		return string(runes[:maxQuotedRunes]) + "…"
	}
	return string(runes)
}
