package budget

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// reopening describes a new budget that may be an old one under another name, and is empty for any other. It needs the
// lock.
//
// Bytes are counted by name, so renaming a provider or a token together with its budget starts that from zero. The
// counts cannot tell a rename from a replacement, so nothing is carried over, and the user is told instead. They show
// both the old budget, because only a subject with a budget has counts, and the age of the new one. The notice thus
// needs no state of its own, outlasts "egressfleet down", and ends the day after the new budget's first traffic.
func (l *Ledger) reopening(b Budget, now time.Time) string {
	start, end := b.period(now)
	var former usage.Subject
	var used int64
	for s := range l.counts.totals {
		isSameKind := (s.Token == "") == (b.Token == "")
		if !isSameKind || slices.ContainsFunc(l.budgets, func(other Budget) bool { return other.Subject == s }) {
			continue
		}
		n := l.counts.usedSince(s, usage.DayOf(start))
		isLarger := cmp.Or(cmp.Compare(n, used), cmp.Compare(nameOf(s), nameOf(former))) > 0
		if n > 0 && isLarger && l.counts.follows(b.Subject, s, usage.DayOf(now.AddDate(0, 0, -1))) {
			former = s
			used = n
		}
	}
	if used == 0 {
		return ""
	}
	step := "lower its bytes by that much"
	if used >= b.Bytes {
		step = "put the old name back"
	}
	return fmt.Sprintf("it does not count the %s that %s used in this period under a budget that is gone; "+
		"%s until %s if %s has only been renamed, and otherwise wait two days for this notice to end",
		formatSize(roundToThreeDigits(used)), nameOf(former), step, end.Format(resetLayout), nameOf(former))
}

func roundToThreeDigits(n int64) int64 {
	step := int64(1)
	for n/step >= 1000 {
		step *= 10
	}
	return (n + step/2) / step * step
}

// follows reports whether next has no counts before the day since, nor before the last day of previous.
func (c *counts) follows(next, previous usage.Subject, since usage.Day) bool {
	for day := range c.totals[previous] {
		since = max(since, day)
	}
	for day := range c.totals[next] {
		if day < since {
			return false
		}
	}
	return true
}

// nameOf returns a text such as "token shop".
func nameOf(s usage.Subject) string {
	if s.Token != "" {
		return "token " + s.Token
	}
	return "provider " + s.Provider
}
