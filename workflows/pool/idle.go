package pool

import "time"

const (
	// idleGrace is how long the Pool waits, after idle.after has passed, for reports of use that
	// an outage of Temporal has delayed.
	idleGrace = time.Minute
	// maxLateness is how late the end of the grace period may be noticed. Any later, and there
	// may have been an outage during it.
	maxLateness = 15 * time.Second
)

// markUsed restarts the idle time, and reports whether that woke the Pool.
func (s *State) markUsed(now time.Time) (woke bool) {
	woke = s.Asleep
	s.LastUsed = now
	s.SleepAt = time.Time{}
	s.Asleep = false
	return woke
}

// checkIdle puts an unused Pool to sleep, or returns when to check again; zero for never.
func (s *State) checkIdle(now time.Time) (next time.Time, fellAsleep bool) {
	after := s.Spec.Idle.After.Or(0)
	switch due := s.LastUsed.Add(after); {
	case after == 0 || s.Asleep || s.Deletion != nil:
		return time.Time{}, false
	case now.Before(due):
		return due, false
	case s.SleepAt.IsZero(), now.After(s.SleepAt.Add(maxLateness)):
		s.SleepAt = now.Add(idleGrace)
		return s.SleepAt, false
	case now.Before(s.SleepAt):
		return s.SleepAt, false
	default:
		s.SleepAt = time.Time{}
		s.Asleep = true
		return time.Time{}, true
	}
}
