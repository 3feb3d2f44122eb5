package gcefake

import (
	"sync"
	"time"
)

// Clock is the server's time source. Nothing runs in the background: each request first applies
// the events that have become due, in order.
type Clock interface{ Now() time.Time }

// Wall is the system clock.
type Wall struct{}

// Now returns time.Now().
func (Wall) Now() time.Time { return time.Now() }

// Manual is a clock controlled by the test.
type Manual struct {
	mu   sync.Mutex
	now  time.Time
	step time.Duration
}

// NewManual returns a clock stopped at now.
func NewManual(now time.Time) *Manual { return &Manual{now: now} }

// Stepping returns a clock that advances by step on every request, so that a polling client
// makes progress.
func Stepping(now time.Time, step time.Duration) *Manual { return &Manual{now: now, step: step} }

// Now returns the current time and then advances by the clock's step.
func (m *Manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now
	m.now = now.Add(m.step)
	return now
}

// Advance moves the clock forward by d.
func (m *Manual) Advance(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.now.Add(d)
}
