package pacing

import (
	"cmp"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// Turn is the permission to send one request or keep one tunnel. A nil Turn, for a site that nothing
// limits, is valid.
type Turn struct {
	queue   *queue
	share   *share
	granted chan struct{} // closed when the turn is held; nil if it never waited

	maxPause     time.Duration
	deadline     time.Time          // set once a pause beyond it ends the wait
	pauseTooLong chan time.Duration // receives what remains of a pause over maxPause, or beyond deadline

	timesOutAt time.Time

	rate, delay     limit
	slowdownBooking uint32 // 0 if there is none
	kind            Kind
	held, pending   bool
}

// newTurn clones the scopes, because the tables must not retain a request's head.
func (p *Pacer) newTurn(r Request) *Turn {
	t := &Turn{kind: r.Kind, maxPause: r.MaxPause}
	hasPeers := p.peers != nil
	if spacing := r.Limits.spacing(); spacing > 0 {
		t.rate = limit{spacing: spacing, shared: hasPeers && r.Limits.SharedRate}
	}
	if r.Limits.Delay > 0 {
		host := strings.Clone(cmp.Or(r.Limits.DelayScope, r.Site))
		t.delay = limit{scope: host, spacing: r.Limits.Delay, shared: hasPeers}
	}
	if t.rate.spacing > 0 || t.isShared() { // Claim.Site needs it too
		t.rate.scope = strings.Clone(cmp.Or(r.Limits.RateScope, r.Site))
	}
	return t
}

func (t *Turn) isShared() bool { return t.rate.shared || t.delay.shared }

// notePause tells a waiting turn what remains of its site's pause.
func (t *Turn) notePause(left time.Duration) {
	overMax := t.maxPause > 0 && left > t.maxPause
	beyondDeadline := !t.deadline.IsZero() && left > max(time.Until(t.deadline), 0)
	if !overMax && !beyondDeadline {
		return
	}
	select {
	case t.pauseTooLong <- left:
	default: // it has been told before
	}
}

// failIfPausedAt makes a waiting turn give up if its site is paused beyond the deadline, now or later.
func (t *Turn) failIfPausedAt(deadline time.Time) {
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	t.deadline = deadline
	t.notePause(time.Until(q.pacer.pauses.get(pauseKey{site: q.site}).until))
}

// Waited reports whether the turn was not granted at once.
func (t *Turn) Waited() bool { return t != nil && t.granted != nil }

// Release ends the turn. Call it or Cancel once.
func (t *Turn) Release() {
	if t == nil {
		return
	}
	t.queue.pacer.mu.Lock()
	defer t.queue.pacer.mu.Unlock()
	t.queue.remove(t)
}

// Cancel is Release for a turn in which nothing has reached the site. It then does not count towards the rate
// or the delay.
func (t *Turn) Cancel() {
	if t == nil {
		return
	}
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	q.pacer.cancelBookings(q.site, t)
	q.remove(t)
}

// Answer records that the site has responded. Call Pause first if the response asks for one, or the
// next turn would start before it.
func (t *Turn) Answer() {
	if t == nil {
		return
	}
	t.queue.pacer.mu.Lock()
	defer t.queue.pacer.mu.Unlock()
	t.answer()
	t.queue.dispatch()
}

func (t *Turn) answer() {
	if t.pending {
		t.pending = false
		t.queue.pending--
	}
}

// CountsFor reports whether t takes room in the concurrency of a site.
func (t *Turn) CountsFor(site string) bool { return t != nil && t.queue.site == site }

// Wanted reports whether a client that holds no more than t's is waiting for the site's concurrency.
// A tunnel can be kept for as long as its client likes, so it should then be closed.
func (t *Turn) Wanted() bool {
	if t == nil {
		return false
	}
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	i := q.leastHolding()
	return t.held && q.full() && i >= 0 && q.line[i].held <= t.share.held
}

func (t *Turn) timeoutError() *TimeoutError {
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	now := time.Now()
	last := q.pacer.pauses.get(pauseKey{site: q.site})
	if left := last.until.Sub(now); left > 0 {
		return &TimeoutError{Paused: true, RetryAfter: left}
	}
	wait := q.pacer.wait(q.site, t, now)
	if t.isShared() {
		wait = max(wait, q.pacer.windows.get(t.windowKey(q.site)).Opens.Sub(now))
	}
	var atSite, atHost time.Duration // numbers of turns in line, among which t still is
	lastTimeout := now
	for _, s := range q.line {
		atSite += time.Duration(len(s.waiting))
		if s.host == t.delay.scope {
			atHost += time.Duration(len(s.waiting))
			for _, other := range s.waiting {
				lastTimeout = timing.Latest(lastTimeout, other.timesOutAt)
			}
		}
	}
	forRate := max(atSite-1, 0) * max(q.pacer.spacing(t.rate), last.spacing(now))
	forDelay := max(atHost-1, 0) * q.pacer.spacing(t.delay)
	// Under a long delay, most of the others time out too. A client that waited for them all would leave the site idle.
	forDelay = min(forDelay, lastTimeout.Sub(now))
	retryAfter := wait + max(forRate, forDelay)
	if t.delay.spacing > 0 {
		retryAfter = max(retryAfter, time.Second) // a turn may time out just as it is due, and 0 would mean unknown
	}
	return &TimeoutError{RetryAfter: retryAfter}
}
