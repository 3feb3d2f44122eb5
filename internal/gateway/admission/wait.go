package admission

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// Reason is what a request waits for. The package's documentation has the limit and the error of each wait.
type Reason int32

// The reasons, in the order in which a request meets them.
const (
	ForAdmission Reason = iota // room within the limits on connections and streams
	ForRobots
	ForExit
	ForTurn
	ForRest   // the end of a pause, outside the queue for turns
	ForIssuer // a certificate that the site has left out
)

// Wait is what a request is waiting for, or has last waited for.
type Wait struct {
	For Reason
	// RobotsFailure is the error that has ended a wait for robots.txt. It is nil for other reasons.
	RobotsFailure *proxyerr.Error
	// LackOfExit is why the request has no exit, if it is waiting for one or has waited in vain. It can go with any
	// reason, because it lasts from one attempt to the next, and because the fetch of a robots.txt needs an exit too.
	LackOfExit *proxyerr.Error
}

// waitRecord is a ticket's latest wait.
type waitRecord struct {
	reason        atomic.Int32
	robotsFailure atomic.Pointer[proxyerr.Error]

	// These time the waits ForTurn and ForRest, in which the site's limits or pauses hold the request back.
	mu        sync.Mutex
	heldSince time.Time     // zero outside such a wait
	heldUntil time.Time     // the end of the latest
	held      time.Duration // the sum of those that have ended
}

func (w *waitRecord) begin(reason Reason) {
	w.robotsFailure.Store(nil)
	w.reason.Store(int32(reason))
	w.setHeld(reason == ForTurn || reason == ForRest)
}

func (w *waitRecord) setHeld(isHeld bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wasHeld := !w.heldSince.IsZero()
	switch {
	case isHeld && !wasHeld:
		w.heldSince = time.Now()
	case wasHeld && !isHeld:
		w.heldUntil = time.Now()
		w.held += w.heldUntil.Sub(w.heldSince)
		w.heldSince = time.Time{}
	}
}

func (w *waitRecord) isHeld() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.heldSince.IsZero()
}

// BeginWait must precede each wait in the gateway, so that LastWait can name it and runport.Port.WindDown can cut it.
// The wait lasts until the next EndWait or Release. A call before then changes only its reason.
func (t *Ticket) BeginWait(reason Reason) {
	t.latestWait.begin(reason)
	if !t.outlivesClient { // the clients of other runs may need the result
		t.conn.Run.BeginWait(t)
	}
}

// NoteRobotsFailure records the error that has ended a wait for robots.txt.
func (t *Ticket) NoteRobotsFailure(err error) {
	t.latestWait.robotsFailure.Store(proxyerr.From(err))
}

// NoteRest records that a pause is holding the request back, so that LastWait and Obstacle name that pause.
func (t *Ticket) NoteRest() {
	t.latestWait.begin(ForRest)
	t.hasRested = true
}

// EndWait follows BeginWait.
func (t *Ticket) EndWait() {
	t.latestWait.setHeld(false)
	t.conn.Run.EndWait(t)
}

// HeldForSite returns how long the request has waited for its site's limits and pauses, in the waits that have ended.
func (t *Ticket) HeldForSite() time.Duration {
	w := &t.latestWait
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.held
}

// SinceHeldForSite returns the time since the latest of those waits, or else since the request arrived. It is 0 during
// one. It is safe for concurrent use.
func (t *Ticket) SinceHeldForSite() time.Duration {
	w := &t.latestWait
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.heldSince.IsZero() {
		return 0
	}
	return time.Since(timing.Latest(w.heldUntil, t.created))
}

// LastWait returns the wait that is under way, or else the latest one. It is safe for concurrent use.
func (t *Ticket) LastWait() Wait {
	return Wait{
		For:           Reason(t.latestWait.reason.Load()),
		RobotsFailure: t.latestWait.robotsFailure.Load(),
		LackOfExit:    t.exitWait.cause.Load(),
	}
}
