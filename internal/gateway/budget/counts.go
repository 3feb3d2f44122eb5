package budget

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const (
	// keptDays covers the longest period, and the one before it in case a clock was ahead.
	keptDays = 63
	// longestPeriodDays is how far back a budget can reach.
	longestPeriodDays = 31
	// maxCounts allows for 200 budgets on eight gateways through a month.
	maxCounts = 50_000
	// maxNameBytes bounds the name of a provider, a token or a writer.
	maxNameBytes = 253
)

// counts is a usage.Record in a form that is quick to add to and to sum.
type counts struct {
	bytes  map[usage.Key]int64
	totals map[usage.Subject]map[usage.Day]int64 // of all writers
	// chargedTo has each day with counts that lies in the future, and the day on which that was first noticed.
	chargedTo map[usage.Day]usage.Day
}

func newCounts() *counts {
	return &counts{
		bytes:     map[usage.Key]int64{},
		totals:    map[usage.Subject]map[usage.Day]int64{},
		chargedTo: map[usage.Day]usage.Day{},
	}
}

func isValid(c usage.Count) bool {
	hasOneSubject := (c.Provider == "") != (c.Token == "")
	namesFit := c.Writer != "" && max(len(c.Provider), len(c.Token), len(c.Writer)) <= maxNameBytes
	return hasOneSubject && namesFit && isDay(c.Day) && c.Bytes >= 0 && c.Bytes <= maxSize
}

func isDay(day usage.Day) bool {
	_, err := time.Parse(time.DateOnly, string(day))
	return err == nil
}

// sum adds two numbers that are not negative, and stops at the largest.
func sum(a, b int64) int64 { return min(a, math.MaxInt64-b) + b }

// raise sets a count, unless it is higher already.
func (c *counts) raise(key usage.Key, bytes int64) {
	increase := bytes - c.bytes[key]
	if increase <= 0 {
		return
	}
	c.bytes[key] = bytes
	days := c.totals[key.Subject]
	if days == nil {
		days = map[usage.Day]int64{}
		c.totals[key.Subject] = days
	}
	days[key.Day] = sum(days[key.Day], increase)
}

func (c *counts) add(key usage.Key, bytes int64) {
	c.raise(key, min(sum(c.bytes[key], bytes), maxSize))
}

// usedSince returns the bytes of a subject from a day on.
func (c *counts) usedSince(s usage.Subject, first usage.Day) (used int64) {
	for day, bytes := range c.totals[s] {
		if cmp.Or(c.chargedTo[day], day) >= first {
			used = sum(used, bytes)
		}
	}
	return used
}

func (c *counts) record() usage.Record {
	r := make(usage.Record, 0, len(c.bytes))
	for key, bytes := range c.bytes {
		r = append(r, usage.Count{Key: key, Bytes: bytes})
	}
	return usage.Merge(r)
}

// advance must follow each change of the date and each merge. It charges the counts from the future, and drops those
// that are no longer needed.
//
// A count lies in the future if a clock has jumped back, or was ahead when the count was made. Ignoring it would open
// a new period. Adding it to every period until its day comes could block a budget for years. So it is charged to the
// day on which it is first noticed.
//
// Age alone does not drop a count, or a clock that is a year ahead for a moment would erase them all. There must also
// be keptDays later days with counts.
func (c *counts) advance(now time.Time, ownWriter string) {
	today := usage.DayOf(now)
	days := c.days()
	maps.DeleteFunc(c.chargedTo, func(day, _ usage.Day) bool { return day <= today || !slices.Contains(days, day) })
	for _, day := range days {
		if day > today && c.chargedTo[day] == "" {
			c.chargedTo[day] = today
		}
	}

	if len(days) > keptDays {
		oldest := min(days[len(days)-keptDays], usage.DayOf(now.AddDate(0, 0, -keptDays)))
		if days[0] < oldest {
			c.keepOnly(slices.DeleteFunc(c.record(), func(count usage.Count) bool { return count.Day < oldest }))
		}
	}
	if len(c.bytes) > maxCounts {
		c.trim(now, ownWriter)
	}
}

// days returns the days that have counts, sorted.
func (c *counts) days() []usage.Day {
	set := map[usage.Day]bool{}
	for _, totals := range c.totals {
		for day := range totals {
			set[day] = true
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// trim keeps the maxCounts that matter most. Each start of a gateway adds counts, so one that crashes in a loop could
// add them without end, but those are small. The process keeps its own, because it goes on adding to them.
func (c *counts) trim(now time.Time, ownWriter string) {
	oldestInUse := usage.DayOf(now.AddDate(0, 0, -longestPeriodDays))
	weight := func(count usage.Count) int64 {
		switch {
		case count.Day < oldestInUse:
			return 0
		case count.Writer == ownWriter:
			return math.MaxInt64
		default:
			return count.Bytes
		}
	}
	all := c.record()
	slices.SortStableFunc(all, func(a, b usage.Count) int { return cmp.Compare(weight(b), weight(a)) })
	c.keepOnly(all[:maxCounts])
}

func (c *counts) keepOnly(r usage.Record) {
	clear(c.bytes)
	clear(c.totals)
	for _, count := range r {
		c.raise(count.Key, count.Bytes)
	}
}
