// Package sitenews keeps what the gateways in gateway.peers tell each other about sites: pauses, unpauses, bans and
// lifts.
//
// Each process has a Log of the facts that it knows, whatever their source, and its peers read that Log. So a fact
// outlives the process that learned it, and goes around a broken link.
//
// # Invariants
//
//   - A fact travels with its age, because the gateways' clocks need not agree.
//   - A process gives a fact a time on its own clock once, and ignores each repeat. An age leaves out the time in
//     transit, so a repeat would look like a later fact: it could double a backoff, or undo a lift.
//   - A Log keeps an unpause or a lift for as long as what it has ended can matter, even when it is full.
package sitenews

import (
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// Kind is what has happened.
type Kind string

// The kinds of facts. Peers of other releases read these names.
const (
	Pause   Kind = "pause"
	Unpause Kind = "unpause"
	Ban     Kind = "ban"
	Lift    Kind = "lift"
)

const (
	// pauseMemory is how long pauses and unpauses are kept. It is twice the longest pause.
	pauseMemory  = 30 * time.Minute
	maxExitBytes = 64
)

// Event is the part of a fact that is the same in every process. Its fields must keep their meaning.
type Event struct {
	Kind   Kind   `json:"kind"`
	Domain string `json:"domain"`
	Exit   string `json:"exit,omitempty"` // an egress IP or the ID of a list entry
	// Length is the Retry-After of a Pause, which may be 0. For a Ban it is the time until the ban expires, and for a
	// Lift the time until every ban that it ends would have expired.
	Length time.Duration `json:"length,omitempty"`
	// Stamp identifies the event. It is its time in Unix nanoseconds on the clock of the process that saw it, as in
	// Temporal's copy.
	Stamp int64 `json:"stamp"`
}

// Fact is an Event with its time on this process's clock.
type Fact struct {
	Event
	At time.Time
}

// Told is an Event on its way to a peer.
type Told struct {
	Event
	Age time.Duration `json:"age"`
}

// NewFact returns the fact of an event that this process has seen, or has read from Temporal or the disk.
func NewFact(kind Kind, domain, exit string, at time.Time, length time.Duration) Fact {
	return Fact{
		Event: Event{Kind: kind, Domain: domain, Exit: exit, Length: length, Stamp: at.UnixNano()},
		At:    at,
	}
}

// End returns the end of the fact's Length.
func (f Fact) End() time.Time { return f.At.Add(f.Length) }

func (f Fact) expiresAt() time.Time {
	if f.Kind.isAboutBan() {
		return f.End()
	}
	return f.At.Add(pauseMemory)
}

func (k Kind) isAboutBan() bool { return k == Ban || k == Lift }

func (k Kind) isEnd() bool { return k == Unpause || k == Lift }

// identity is equal for all copies of an event. Temporal keeps the Length of a pause in milliseconds, and that of a
// lift not at all.
func (e Event) identity() Event {
	if e.Kind.isAboutBan() {
		e.Length = 0
	}
	e.Length = e.Length.Truncate(time.Millisecond)
	return e
}

// isValid is also false for a kind that a later release has added.
func (e Event) isValid() bool {
	host, err := hostname.Parse(e.Domain)
	if err != nil || host.Name != e.Domain {
		return false
	}
	if e.Length < 0 || !isExit(e.Exit) {
		return false
	}
	switch e.Kind {
	case Pause, Unpause:
		return true
	case Ban, Lift:
		return e.Exit != "" && !host.IsPublicSuffix() // a ban covers subdomains
	default:
		return false
	}
}

// isExit accepts text that is safe to log, and that cannot be taken for another kind of key in the ban list.
func isExit(text string) bool {
	isForbidden := func(r rune) bool { return r <= ' ' || r > '~' || r == '@' }
	return len(text) <= maxExitBytes && !strings.ContainsFunc(text, isForbidden)
}
