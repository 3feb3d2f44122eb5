// Package usage defines the record of the bytes that budgets count. Gateways keep it in a file, send it to each
// other and store it in Temporal.
//
// Each process writes only counts of its own, which never fall, and records are merged by taking the larger of two
// counts. So a record may arrive twice, late or by two ways, and no byte is counted twice.
//
// Counts are by day rather than by period, so that an edit of a budget's period keeps what it has used.
package usage

import (
	"cmp"
	"slices"
	"time"
)

// Day is a day in UTC, such as "2026-12-29". Days sort as text.
type Day string

// DayOf returns the day of t.
func DayOf(t time.Time) Day { return Day(t.UTC().Format(time.DateOnly)) }

// Subject is what a budget limits. One of its fields is set.
type Subject struct {
	Provider string `json:"provider,omitempty"` // "static" is the list of upstreams
	Token    string `json:"token,omitempty"`    // the token's name
}

// Key identifies a count.
type Key struct {
	Subject
	Day    Day    `json:"day"`
	Writer string `json:"writer"` // the random ID of a gateway process
}

// Count is the bytes that one process has carried for a subject in one day. It is stored, so its fields must keep
// their meaning.
type Count struct {
	Key
	Bytes int64 `json:"bytes"`
}

// Record is a list of counts. The functions of this package return it sorted, with each key once.
type Record []Count

// Merge returns the larger count of each key in the records. It changes none of them.
func Merge(records ...Record) Record {
	all := slices.Concat(records...)
	slices.SortFunc(all, func(a, b Count) int {
		return cmp.Or(compareKeys(a.Key, b.Key), cmp.Compare(b.Bytes, a.Bytes))
	})
	return slices.CompactFunc(all, func(a, b Count) bool { return a.Key == b.Key })
}

func compareKeys(a, b Key) int {
	return cmp.Or(
		cmp.Compare(a.Provider, b.Provider), cmp.Compare(a.Token, b.Token),
		cmp.Compare(a.Day, b.Day), cmp.Compare(a.Writer, b.Writer),
	)
}

// Since returns the counts of a day and of all later ones.
func (r Record) Since(first Day) Record {
	return slices.DeleteFunc(slices.Clone(r), func(c Count) bool { return c.Day < first })
}

// Beyond returns the counts that would change other if they were merged into it.
func (r Record) Beyond(other Record) Record {
	has := make(map[Key]int64, len(other))
	for _, c := range other {
		has[c.Key] = c.Bytes
	}
	return slices.DeleteFunc(slices.Clone(r), func(c Count) bool { return c.Bytes <= has[c.Key] })
}

// By returns the counts of one writer.
func (r Record) By(writer string) Record {
	return slices.DeleteFunc(slices.Clone(r), func(c Count) bool { return c.Writer != writer })
}
