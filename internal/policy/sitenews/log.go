package sitenews

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxFacts      = 20_000
	pruneInterval = time.Minute
)

// Options configures a Log.
type Options struct {
	Now func() time.Time
	// BanFor is the most that can remain of a peer's ban.
	BanFor time.Duration
	// Apply is called once for each fact that is first heard from a peer.
	Apply func(Fact)
}

// Position is a place in one Log. The zero value is before its first fact.
type Position uint64

// Log holds the facts that a process knows. It is safe for concurrent use. A nil Log, which is that of a process
// without peers, holds nothing.
type Log struct {
	opts Options

	mu       sync.Mutex
	entries  []entry             // by position
	times    map[Event]time.Time // of the entries, by identity
	last     Position
	prunedAt time.Time
	// horizon is the time of the latest fact that has been evicted. No fact up to it is added, or full Logs would pass
	// the same facts back and forth for ever.
	horizon time.Time
}

type entry struct {
	Fact
	position Position
}

// NewLog returns an empty Log.
func NewLog(opts Options) *Log { return &Log{opts: opts, times: map[Event]time.Time{}} }

// Note adds a fact that the caller applies itself, and returns the time to apply it with. For a repeat, that is the
// time that the fact got first.
func (l *Log) Note(f Fact) time.Time {
	if l == nil || !f.isValid() {
		return f.At
	}
	now := l.opts.Now()
	f.At = now.Add(-max(now.Sub(f.At), 0)) // a monotonic time, and not in the future
	at, _ := l.add(f, now)
	return at
}

// Hear adds and applies the facts that a peer has just told. It skips those that are invalid, known or over.
func (l *Log) Hear(told []Told) {
	if l == nil {
		return
	}
	now := l.opts.Now()
	var ends, starts []Fact
	for _, t := range told {
		if t.Age < 0 || !t.isValid() {
			continue
		}
		f := Fact{Event: t.Event, At: now.Add(-t.Age)}
		if f.Kind.isAboutBan() && f.Length-t.Age > l.opts.BanFor {
			f.Length = t.Age + l.opts.BanFor
		}
		_, isNews := l.add(f, now)
		switch {
		case !isNews:
		case f.Kind.isEnd():
			ends = append(ends, f)
		default:
			starts = append(starts, f)
		}
	}
	// The ends go first, so that what has been lifted does not apply even for a moment.
	for _, f := range slices.Concat(ends, starts) {
		l.opts.Apply(f)
	}
}

// add returns the time of a fact, and whether the fact is neither known nor over.
func (l *Log) add(f Fact, now time.Time) (at time.Time, isNews bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prune(now)
	if first, known := l.times[f.identity()]; known {
		return first, false
	}
	if !f.expiresAt().After(now) {
		return f.At, false
	}
	if !f.At.After(l.horizon) {
		return f.At, true
	}
	f.Domain = strings.Clone(f.Domain) // it may be part of a request
	l.last++
	l.entries = append(l.entries, entry{Fact: f, position: l.last})
	l.times[f.identity()] = f.At
	if len(l.entries) > maxFacts {
		l.evict()
	}
	return f.At, true
}

// prune drops the facts that are over, from time to time. The caller holds the lock.
func (l *Log) prune(now time.Time) {
	if now.Sub(l.prunedAt) < pruneInterval {
		return
	}
	l.prunedAt = now
	l.drop(func(f Fact) bool { return !f.expiresAt().After(now) })
}

// evict drops at least the oldest tenth of the facts. An unpause or a lift is no older than what it has ended, so it
// never goes first. The caller holds the lock.
func (l *Log) evict() {
	times := make([]time.Time, len(l.entries))
	for i, e := range l.entries {
		times[i] = e.At
	}
	slices.SortFunc(times, time.Time.Compare)
	l.horizon = times[len(times)/10]
	l.drop(func(f Fact) bool { return !f.At.After(l.horizon) })
}

func (l *Log) drop(matches func(Fact) bool) {
	l.entries = slices.DeleteFunc(l.entries, func(e entry) bool {
		if !matches(e.Fact) {
			return false
		}
		delete(l.times, e.identity())
		return true
	})
}

// Tell returns up to limit of the facts after a position, and the position after them.
func (l *Log) Tell(after Position, limit int) (told []Told, through Position) {
	if l == nil {
		return nil, 0
	}
	now := l.opts.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prune(now)
	first, found := slices.BinarySearchFunc(l.entries, after, func(e entry, p Position) int {
		return cmp.Compare(e.position, p)
	})
	if found {
		first++
	}
	for _, e := range l.entries[first:] {
		told = append(told, Told{Event: e.Event, Age: max(now.Sub(e.At), 0)})
		if len(told) == limit {
			return told, e.position
		}
	}
	return told, l.last
}

// IsEmpty reports whether there is nothing to tell a new peer.
func (l *Log) IsEmpty() bool {
	told, _ := l.Tell(0, 1)
	return len(told) == 0
}
