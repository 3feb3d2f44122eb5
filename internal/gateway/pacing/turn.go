package pacing

import (
	"cmp"
	"slices"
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

	backlog   *backlog  // nil unless its client has had several requests waiting, or has given one up
	arrived   time.Time // as in Request
	grantedAt time.Time
	isTaken   bool // see NoteTaken

	restartsReads bool // see Request.TurnRestartsReads

	site, domain    string
	rates           []limit // as in Limits
	places          []place // as in Limits, but never empty
	delay           limit
	slowdownBooking uint32 // 0 if there is none
	kind            Kind
	held, pending   bool
	hasBookedSend   bool

	followsResponseTime bool
	path                Path
	wasExempt           bool // when it was made; see Pacer.isExempt
}

// newTurn clones the scopes, because the tables must not retain a request's head. It needs the lock.
func (p *Pacer) newTurn(r Request) *Turn {
	t := &Turn{kind: r.Kind, maxPause: r.MaxPause, site: strings.Clone(r.Site), domain: strings.Clone(r.domain())}
	t.arrived = r.Arrived
	t.restartsReads = r.TurnRestartsReads
	t.followsResponseTime = r.Limits.FollowsResponseTime && r.Kind == PlainRequest
	hasPeers := p.peers != nil
	for _, rate := range r.Limits.Rates {
		t.rates = append(t.rates, limit{
			limitKey: rate.key(r.Site),
			spacing:  time.Duration(float64(time.Second) / rate.Max),
			shared:   hasPeers && r.Limits.SharedRate,
		})
	}
	for _, concurrency := range r.Limits.Concurrencies {
		t.places = append(t.places, place{limitKey: concurrency.key(r.Site), max: concurrency.Max})
	}
	if len(t.places) == 0 { // the turn counts all the same, in case an edit gives the site a concurrency
		t.places = []place{{limitKey: limitKey{scope: t.site}}}
	}
	if r.Limits.Delay > 0 {
		host := strings.Clone(cmp.Or(r.Limits.DelayScope, r.Site))
		t.delay = limit{limitKey: limitKey{scope: host}, spacing: r.Limits.Delay, shared: hasPeers}
	}
	t.path = r.Path
	t.wasExempt = p.isExempt(t, time.Now())
	return t
}

// strictestRate returns the zero value if t has no rate.
func (t *Turn) strictestRate() limit {
	if len(t.rates) == 0 {
		return limit{}
	}
	return t.rates[len(t.rates)-1]
}

// widestRate returns the rate that t shares with the most hosts, or the zero value.
func (t *Turn) widestRate() limitKey {
	if len(t.rates) == 0 {
		return limitKey{}
	}
	return t.rates[0].limitKey
}

func (t *Turn) hasRate(key limitKey) bool {
	return slices.ContainsFunc(t.rates, func(rate limit) bool { return rate.limitKey == key })
}

func (t *Turn) hasPlace(key limitKey) bool {
	return slices.ContainsFunc(t.places, func(p place) bool { return p.limitKey == key })
}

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
	t.notePause(time.Until(q.pacer.pauses.get(pauseKey{site: t.site}).until))
}

// Waited reports whether the turn was not granted at once.
func (t *Turn) Waited() bool { return t != nil && t.granted != nil }

// passOverFor is that of t's backlog. Like countWaiting, it needs the lock.
func (t *Turn) passOverFor(now time.Time) time.Duration {
	if t.backlog == nil {
		return 0
	}
	if t.restartsReads && !t.backlog.timeoutOutlastsTurn() { // even the latest turn leaves it time for the response
		return 0
	}
	return t.backlog.passOverFor(now.Sub(t.arrived))
}

func (t *Turn) countWaiting(change int) {
	if t.backlog != nil {
		t.backlog.countWaiting(change, t.queue.pacer.pauses.get(pauseKey{site: t.site}).until)
	}
}

// IsMeasured reports whether the three methods below have any effect.
func (t *Turn) IsMeasured() bool { return t != nil && t.backlog != nil }

// NoteTaken records that the turn has found its client still waiting, and an exit for it.
func (t *Turn) NoteTaken() {
	if !t.IsMeasured() {
		return
	}
	t.queue.pacer.mu.Lock()
	defer t.queue.pacer.mu.Unlock()
	t.isTaken = true
	t.backlog.addTurn(t.grantedAt.Sub(t.arrived))
}

// NoteResponseEnd records when the client had its whole response, or left. It may be called after Release.
func (t *Turn) NoteResponseEnd(at time.Time) {
	if !t.IsMeasured() || at.Before(t.grantedAt) {
		return
	}
	t.queue.pacer.mu.Lock()
	defer t.queue.pacer.mu.Unlock()
	t.backlog.addResponse(at.Sub(t.grantedAt))
}

// NoteWasted records that the client has left before the site answered. It ends the measuring.
func (t *Turn) NoteWasted() {
	if !t.IsMeasured() {
		return
	}
	t.queue.pacer.mu.Lock()
	defer t.queue.pacer.mu.Unlock()
	t.backlog.addWaste(time.Since(t.grantedAt))
	if time.Since(t.grantedAt) >= minLeaveAfterTurn {
		t.backlog.wastedAtAge = time.Since(t.arrived)
	}
	t.backlog = nil
}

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
	if t.isTaken && t.backlog != nil {
		t.backlog.withdrawTurn()
	}
	q.pacer.cancelBookings(t)
	q.remove(t)
}

// BookSend is for a turn whose request has its connection. It returns how long the request must still be held.
//
// Turns start a spacing apart, but a request leaves only once it has a connection. If one needs half a second for that,
// and the next finds a connection ready, the site would get them half a second early. Counting the rate from the later
// time would correct that too, but would slow down a crawl in which every request opens a connection.
//
// After a stall, many requests get their connections at once. New turns then wait until those have nearly left, or
// every later request would be held for as long.
func (t *Turn) BookSend() (hold time.Duration) {
	if t == nil || t.hasBookedSend || (len(t.rates) == 0 && t.delay.spacing == 0) {
		return 0
	}
	p := t.queue.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	t.hasBookedSend = true
	now := time.Now()
	hold = t.delay.hold(&p.delays, now)
	for _, rate := range t.rates {
		hold = max(hold, rate.hold(&p.rates, now))
	}
	t.delay.bookSend(&p.delays, now, hold)
	for _, rate := range t.rates {
		rate.bookSend(&p.rates, now, hold)
	}
	return hold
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
		t.queue.pending[t.site]--
	}
}

// CountsFor reports whether t takes room in each concurrency of r.
func (t *Turn) CountsFor(r Request) bool {
	for _, concurrency := range r.Limits.Concurrencies {
		if t == nil || t.domain != r.domain() || !t.hasPlace(concurrency.key(r.Site)) {
			return false
		}
	}
	return true
}

// Wanted reports whether a client that holds no more than t's is waiting for its room in a concurrency.
// A tunnel can be kept for as long as its client likes, so it should then be closed.
func (t *Turn) Wanted() bool {
	if t == nil {
		return false
	}
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	now := time.Now()
	return t.held && slices.ContainsFunc(q.line, func(s *share) bool {
		return s.held <= t.share.held && q.isKeptOutBy(s, t, now)
	})
}

func (t *Turn) timeoutError() *TimeoutError {
	q := t.queue
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()

	now := time.Now()
	last := q.pacer.pauses.get(pauseKey{site: t.site})
	if left := last.until.Sub(now); left > 0 {
		return &TimeoutError{Paused: true, RetryAfter: left}
	}

	wait, _ := q.pacer.wait(t, now)
	if q.pacer.isShared(t, now) {
		wait = max(wait, q.pacer.windows.get(q.pacer.windowKey(t, now)).Opens.Sub(now))
	}

	forRate := q.othersAt(obstacle{site: t.site}) * last.spacing(now)
	for _, rate := range t.rates {
		forRate = max(forRate, q.othersAt(obstacle{rate: rate.limitKey})*q.pacer.spacing(rate))
	}
	forRate = max(forRate, q.othersAt(obstacle{rate: t.strictestRate().limitKey})*q.pacer.slowSpacing(t, now))

	var atHost time.Duration // the number of turns in line, among which t still is
	lastTimeout := now
	for _, s := range q.line {
		if s.host == t.delay.scope {
			atHost += time.Duration(len(s.waiting))
			for _, other := range s.waiting {
				lastTimeout = timing.Latest(lastTimeout, other.timesOutAt)
			}
		}
	}
	forDelay := max(atHost-1, 0) * q.pacer.spacing(t.delay)
	// Under a long delay, most of the others time out too. A client that waited for them all would leave the site idle.
	forDelay = min(forDelay, lastTimeout.Sub(now))

	retryAfter := wait + max(forRate, forDelay)
	if t.delay.spacing > 0 {
		retryAfter = max(retryAfter, time.Second) // a turn may time out just as it is due, and 0 would mean unknown
	}
	return &TimeoutError{RetryAfter: retryAfter}
}

// othersAt returns the number of waiting turns that meet an obstacle, less the one that asks.
func (q *queue) othersAt(o obstacle) time.Duration {
	turns := 0
	for _, s := range q.line {
		if s.waiting[0].meets(o) {
			turns += len(s.waiting)
		}
	}
	return time.Duration(max(turns-1, 0))
}
