package closing

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// reason is why a tunnel should close, and a metric label.
type reason string

const (
	forDrain    reason = "drain"
	forShutdown reason = "shutdown"
	forBan      reason = "ban"
	forEjection reason = "ejection"
	forAge      reason = "age"
	forLimit    reason = "limit"
)

// causes is everything that can make a tunnel close.
type causes struct {
	drainEnd, shutdownAt     time.Time
	overdue                  bool // drainEnd has passed, but the view is stale
	overtime                 bool // the tunnel has outlasted its exit's drainTimeout, to finish a response
	banned, ejected, expired bool
	leaveGraceOver           bool // mustLeave has held for leaveGrace
	finalGraceOver           bool // the exit has been banned, or ejected, for finalGrace
	exitDown                 bool // the exit has been ejected for leaveGrace
	replaced                 bool // see Tracker.HandOver
	limited                  bool // see admission.Gate.ShouldYield
	crowded                  bool // a full gateway has given its place to a new connection
}

// mustLeave reports whether the client must stop using the exit.
func (c causes) mustLeave() bool { return c.banned || c.ejected || c.expired }

// goal returns the zero Goal if the tunnel may stay open. The reason is that of the deadline, if any.
func (c causes) goal() (relay.Goal, reason) {
	goal := relay.Goal{
		Soon:            c.mustLeave() || c.limited || c.replaced || c.crowded || c.overtime,
		LastRequest:     c.leaveGraceOver || c.overtime,
		NoControlFrames: c.finalGraceOver,
		ServerDown:      c.exitDown,
	}
	draining := !c.drainEnd.IsZero()
	stopping := !c.shutdownAt.IsZero()
	goal.KeepSilent = (c.replaced || c.crowded) && !c.mustLeave() && !c.limited
	goal.CloseIdle = stopping && !c.replaced

	drainEndsFirst := !stopping || c.drainEnd.Before(c.shutdownAt)
	switch {
	case draining && !c.overdue && drainEndsFirst:
		goal.Deadline = c.drainEnd
		return goal, forDrain
	case stopping:
		goal.Deadline = c.shutdownAt
		return goal, forShutdown
	case draining: // the deadline has passed, but a drain does not end while Temporal is down
		goal.Soon = true
		return goal, forDrain
	case c.banned:
		return goal, forBan
	case c.ejected:
		return goal, forEjection
	case c.expired:
		return goal, forAge
	case c.limited, c.crowded:
		return goal, forLimit
	default:
		return goal, ""
	}
}
