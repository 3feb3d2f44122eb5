package proxylist

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
)

const (
	// minHashesPerCollection leaves 64 MiB of garbage between the collections of deriveIDs.
	minHashesPerCollection = (64 << 10) / idMemoryKiB
	// entriesPerHash makes them rarer in a longer list. A collection visits every entry of both versions of the list,
	// so with a fixed interval, the time of a reload would grow with the square of the list's length.
	entriesPerHash = 400
)

type badLine struct {
	number int
	err    error
}

// list is a parsed file.
type list struct {
	entries  []Entry
	index    map[identity]int // into entries; nil after reuseIDs
	skipped  int
	reported []badLine // the first maxReported skipped lines
}

func (l *list) add(e Entry) {
	if i, repeated := l.index[e.identity()]; repeated {
		l.entries[i].Labels.addRepeat(e.Labels)
		return
	}
	l.index[e.identity()] = len(l.entries)
	l.entries = append(l.entries, e)
}

func (l *list) skip(number int, err error) {
	l.skipped++
	if l.skipped <= maxReported {
		l.reported = append(l.reported, badLine{number, err})
	}
}

func (l *list) requireEntries() error {
	switch {
	case len(l.entries) > 0:
		return nil
	case l.skipped > 0:
		bad := l.typicalBadLine()
		return fmt.Errorf("no line is valid; line %d: %w", bad.number, bad.err)
	}
	return errors.New("the list has no proxy; add a line such as http://user:password@host:port")
}

// typicalBadLine returns the first line with the most frequent error, since the very first is often
// a title. In a tie, the later error wins for the same reason.
func (l *list) typicalBadLine() badLine {
	counts, typical := map[string]int{}, ""
	for _, bad := range l.reported {
		text := bad.err.Error()
		if counts[text]++; counts[text] >= counts[typical] {
			typical = text
		}
	}
	return l.reported[slices.IndexFunc(l.reported, func(bad badLine) bool { return bad.err.Error() == typical })]
}

// reuseIDs takes the IDs, which are slow to derive, from the previous version of the list. It takes
// the strings too, which the gateway's upstreams still hold.
func (l *list) reuseIDs(previous []Entry) {
	for _, old := range previous {
		if i, ok := l.index[old.identity()]; ok {
			old.Region = l.entries[i].Region
			old.Labels = l.entries[i].Labels
			l.entries[i] = old
		}
	}
	l.index = nil
}

// sample returns at most n entries from all over the list, so that it has most regions and labels.
func (l *list) sample(n int) *list {
	part := &list{skipped: l.skipped}
	for i := 0; i < len(l.entries); i += (len(l.entries) + n - 1) / n {
		part.entries = append(part.entries, l.entries[i])
	}
	return part
}

// deriveIDs gives an ID to each entry without one. It uses one core, and leaves the others to requests.
//
// Each hash leaves idMemoryKiB of garbage, 12 GiB for 100,000 logins, and argon2 cannot reuse a buffer.
// At the collector's own pace, that garbage doubles the heap. This matters while the heap also holds
// a large previous list, of size inUse, so deriveIDs then collects sooner.
func (l *list) deriveIDs(ctx context.Context, inUse int) error {
	collect := func() {
		if inUse > largeList {
			runtime.GC()
		}
	}
	collect()       // the text of the file
	defer collect() // the gateway builds its table next
	hashesPerCollection := max(minHashesPerCollection, (inUse+len(l.entries))/entriesPerHash)
	hashes := 0
	for i := range l.entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		e := &l.entries[i]
		if e.ID != "" {
			continue
		}
		e.ID = e.identity().id()
		if e.Password == "" {
			continue
		}
		hashes++
		if hashes%hashesPerCollection == 0 {
			collect()
		}
	}
	return nil
}

// logins counts the entries with a password.
func (l *list) logins() (n int) {
	for _, e := range l.entries {
		if e.Password != "" {
			n++
		}
	}
	return n
}
