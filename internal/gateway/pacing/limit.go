package pacing

import (
	"cmp"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// maxUsualHold is the hold beyond which new turns wait for the held requests; see Turn.BookSend.
const maxUsualHold = time.Second

// Limit is a rate in starts per second, or a concurrency. The requests with the same Scope and Level share it.
type Limit[T float64 | int] struct {
	Scope string // a domain; empty is the request's site
	// Level tells apart the limits of one Scope. The strictest has 0.
	Level int
	// Assets marks a rate that is counted apart from the others of its Scope.
	Assets bool
	Max    T // positive
}

// key clones the scope, because the tables must not retain a request's head.
func (l Limit[T]) key(site string) limitKey {
	return limitKey{scope: strings.Clone(cmp.Or(l.Scope, site)), level: l.Level, assets: l.Assets}
}

// limitKey is the name under which a limit is counted.
type limitKey struct {
	scope  string
	level  int
	assets bool
}

// place is a turn's part in a concurrency.
type place struct {
	limitKey
	max int // 0 is unlimited
}

// limit is one of a turn's rates, or its delay. The zero value limits nothing.
type limit struct {
	limitKey
	spacing time.Duration
	booking uint32 // 0 if there is none
	shared  bool   // with other gateways
}

// scheduleIn returns the schedule of l. If an edit has raised the limit, the next turn follows the new spacing. A
// shared limit keeps its booking, on which the other gateways rely.
func (l *limit) scheduleIn(schedules *table[limitKey, schedule]) schedule {
	s := schedules.get(l.limitKey)
	saved := s.spacing - l.spacing
	if saved > 0 && !l.shared {
		s.nextStart = s.nextStart.Add(-saved)
		s.nextRequest = s.nextRequest.Add(-saved)
		s.nextSend = s.nextSend.Add(-saved)
	}
	s.spacing = l.spacing
	return s
}

func (l *limit) wait(schedules *table[limitKey, schedule], kind Kind, now time.Time) time.Duration {
	if l.spacing == 0 {
		return 0
	}
	return l.scheduleIn(schedules).wait(kind, now)
}

func (l *limit) book(schedules *table[limitKey, schedule], kind Kind, now time.Time, spacing time.Duration) {
	if spacing == 0 {
		return
	}
	s := l.scheduleIn(schedules)
	l.booking = s.book(kind, now, spacing)
	schedules.set(l.limitKey, s)
}

// hold returns how long a request must wait to leave a spacing after the previous one; see Turn.BookSend.
func (l *limit) hold(schedules *table[limitKey, schedule], now time.Time) time.Duration {
	if l.spacing == 0 {
		return 0
	}
	return max(schedules.get(l.limitKey).nextSend.Sub(now), 0)
}

func (l *limit) bookSend(schedules *table[limitKey, schedule], now time.Time, hold time.Duration) {
	if l.spacing == 0 {
		return
	}
	s := schedules.get(l.limitKey)
	spacing := cmp.Or(s.spacing, l.spacing) // an edit may have changed it since the turn began
	s.nextSend = now.Add(hold + spacing)
	if hold > maxUsualHold {
		s.nextStart = timing.Latest(s.nextStart, s.nextSend.Add(-maxUsualHold))
	}
	schedules.set(l.limitKey, s)
}

func (l *limit) cancel(schedules *table[limitKey, schedule], t *Turn) {
	if l.booking == 0 {
		return
	}
	s := schedules.get(l.limitKey)
	s.cancel(t.kind, l.booking)
	if t.hasBookedSend {
		s.nextSend = s.nextSend.Add(-l.spacing)
	}
	schedules.set(l.limitKey, s)
}

// obstacle is what a turn waits for. The turns behind it in line wait too if they meet the same obstacle, and the
// others may pass. The zero value stops no other turn.
type obstacle struct {
	site  string   // whose pause or slowdown it is
	rate  limitKey // zero if it is no rate
	place limitKey // a concurrency in which the turn is about to need room
}

func (t *Turn) meets(o obstacle) bool {
	return t.site == o.site || t.hasRate(o.rate) || t.hasPlace(o.place)
}
