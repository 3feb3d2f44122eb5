package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const (
	day            = 24 * time.Hour
	maxQuotedRunes = 400
)

// Duration spells out d in the largest unit that fits at least twice.
func Duration(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 2*time.Minute:
		return Plural(int(d/time.Second), "second")
	case d < 2*time.Hour:
		return Plural(int(d/time.Minute), "minute")
	case d < 2*day:
		return Plural(int(d/time.Hour), "hour")
	default:
		return Plural(int(d/day), "day")
	}
}

// Plural returns a count with its unit, such as "2 members".
func Plural(n int, unit string) string {
	if n == 1 {
		return "1 " + unit
	}
	return fmt.Sprintf("%d %ss", n, unit)
}

// Quoted returns a sentence that quotes text, or "" if text is empty.
func Quoted(label, text string) string {
	text = Clean(text)
	if text == "" {
		return ""
	}
	return fmt.Sprintf(" %s: “%s”.", label, text)
}

// Clean returns text as one printable line of limited length. It drops the workflow's
// note about the next attempt, which Explanation.Next covers.
func Clean(text string) string {
	text = plaintext.PrintableLine(text)
	for _, suffix := range []string{
		plaintext.NextAttempt, plaintext.RetryingUntil, plaintext.FixTheSpec,
		"no more calls until ", "looking again until ", // in workflow version 8
	} {
		text, _, _ = strings.Cut(text, plaintext.JoinFix("", suffix))
	}
	return plaintext.TruncateRunes(text, maxQuotedRunes)
}
