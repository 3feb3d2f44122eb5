package pacing

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// Kind is what a turn is for.
type Kind uint8

// The kinds of turn. Those inside a tunnel need no room in the concurrency, which the tunnel already has.
const (
	PlainRequest Kind = iota
	NewTunnel
	FirstInTunnel
	LaterInTunnel
)

func (k Kind) inTunnel() bool { return k == FirstInTunnel || k == LaterInTunnel }

// hidesResponse reports whether a turn adds a request whose response the gateway cannot read. A tunnel and its first
// request count as one.
func (k Kind) hidesResponse() bool { return k == NewTunnel || k == LaterInTunnel }

// competesWith reports whether turns of two kinds must be a spacing apart; see schedule.
func (k Kind) competesWith(other Kind) bool {
	bothStart := k != FirstInTunnel && other != FirstInTunnel
	bothRequest := k != NewTunnel && other != NewTunnel
	return bothStart || bothRequest
}

// schedule spaces out turns.
//
// A tunnel and its first request count as one, but they happen at different times. If only the tunnel waited, a
// client could open many at the site's rate, and then use them all at once. So a schedule has two times. A new
// tunnel observes the first, its first request observes the second, and any other request observes both.
type schedule struct {
	nextStart   time.Time
	nextRequest time.Time
	nextSend    time.Time     // see Turn.BookSend
	spacing     time.Duration // of the limit, when the times were set
	bookings    uint32        // identifies the latest one
}

func (s schedule) expiresAt() time.Time {
	return timing.Latest(timing.Latest(s.nextStart, s.nextRequest), s.nextSend)
}

func (s schedule) wait(kind Kind, now time.Time) time.Duration {
	due := now
	if kind != FirstInTunnel {
		due = timing.Latest(due, s.nextStart)
	}
	if kind != NewTunnel {
		due = timing.Latest(due, s.nextRequest)
	}
	return due.Sub(now)
}

// book records a turn. If that was not due, later ones make up for it.
func (s *schedule) book(kind Kind, now time.Time, spacing time.Duration) (booking uint32) {
	s.setNext(kind, now.Add(s.wait(kind, now)+spacing))
	s.bookings++
	return s.bookings
}

// cancel undoes a booking that was due, unless another has followed it.
func (s *schedule) cancel(kind Kind, booking uint32) {
	if booking == s.bookings {
		s.setNext(kind, time.Now())
	}
}

func (s *schedule) setNext(kind Kind, next time.Time) {
	if kind != FirstInTunnel {
		s.nextStart = next
	}
	if kind != NewTunnel {
		s.nextRequest = next
	}
}
