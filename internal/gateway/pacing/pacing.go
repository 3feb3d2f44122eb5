// Package pacing decides when a request to a site may start: within the site's rate and concurrency,
// not while it has asked for a pause, and fairly among clients.
//
// One queue for each domain checks all of these at the moment that it grants a turn. With a queue for each
// limit, requests that had passed one would pile up at the next, and leave it together.
//
// The turns of one queue can have different limits. A subdomain may add a rate or a concurrency to those of its parent,
// or be a site with pauses of its own, and a delay is counted by host. A waiting turn holds up only those that need
// what it waits for (obstacle), so a slow subdomain or host does not slow the rest of the domain.
//
// A rate falls after a site's rate-limit responses (slowdown.go), and while the site is slow to answer
// (responsetime.go).
//
// A limit that several gateways share adds one condition: the turn must start within a window, which this gateway
// has reserved for itself (window.go) in the Calendar of one of them. The gateways also tell each other what they
// learn of a site (news.go), and share its lower rate in the same way (gaps.go).
//
// # The rules are frozen
//
// A response cannot tell an outage from a broken section, or a limit from an overload. So a rule that is fitted to one
// simulated site only moves the loss to another. A change of pace must therefore remove a rule or a constant, or else
// answer the log of a real site. Try it on the scoreboard, also at five times a row's size, and judge it by its worst
// row. Leave other losses to the crawler, which alone can put a URL back into its queue.
package pacing

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// Limits are those of one request. Zero is unlimited.
type Limits struct {
	// The request counts toward all of Rates and Concurrencies. Each list starts with the most general limit. Each
	// further one is stricter, and the requests that have it also have those before it.
	Rates         []Limit[float64]
	Concurrencies []Limit[int]
	// SharedRate makes Rates limits for all gateways together.
	SharedRate bool
	// FollowsResponseTime lowers the strictest of Rates while the site is slow to answer. It has no effect on tunnels,
	// whose responses cannot be seen.
	FollowsResponseTime bool

	// Delay is the least time between two starts under the name DelayScope, for all gateways together.
	Delay      time.Duration
	DelayScope string
}

// Rate returns the strictest of Rates, or the zero value.
func (l Limits) Rate() Limit[float64] {
	if len(l.Rates) == 0 {
		return Limit[float64]{}
	}
	return l.Rates[len(l.Rates)-1]
}

// Client is a party that gets an equal share of a site.
type Client struct {
	Token string
	Addr  netip.Addr
	Run   uint64 // tells apart the commands of "egressfleet run"; 0 for any other client
}

// ErrOutdated means that the turn must be requested again, with the current limits.
var ErrOutdated = errors.New("the site's limits have changed")

// TimeoutError means that a turn did not come in time.
type TimeoutError struct {
	Paused     bool          // the site has asked for a pause; otherwise its limits are in the way
	RetryAfter time.Duration // what remains of the pause, or the time that the queue needs
}

func (*TimeoutError) Error() string { return "the request's turn did not come in time" }

// Request describes the turn that a client needs.
type Request struct {
	Site string // the name of its pauses
	// Domain, if set, is Site or a parent domain of it. Sites that share a limit must have the same one.
	Domain string
	Limits Limits
	Client Client
	Kind   Kind
	Path   Path // for Limits.FollowsResponseTime
	// Arrived, if set, is when the client began to wait. The turn is then passed over if it is too late; see backlog.
	Arrived time.Time
	// TurnRestartsReads is set if the client is sent a byte with its turn, which restarts a timeout for each read.
	TurnRestartsReads bool
	// MaxPause, if set, ends the wait as soon as the site is paused for longer.
	MaxPause time.Duration
	// GiveUpAt, if set, is the time from which the wait ends as soon as the site is paused beyond the deadline.
	GiveUpAt time.Time
	// Outdated, if set, is closed when Site or Limits may have changed.
	Outdated <-chan struct{}
}

func (r *Request) domain() string { return cmp.Or(r.Domain, r.Site) }

// isLimited reports whether a rate, a delay or the concurrency applies.
func (r *Request) isLimited() bool {
	needsRoom := len(r.Limits.Concurrencies) > 0 && !r.Kind.inTunnel()
	return len(r.Limits.Rates) > 0 || r.Limits.Delay > 0 || needsRoom
}

// Pacer is safe for concurrent use.
type Pacer struct {
	lastOverAt  atomic.Pointer[time.Time] // the latest pause.overAt; nil before the first pause
	nextUnpause atomic.Pointer[chan struct{}]
	hold        atomic.Pointer[chan struct{}] // nil unless HoldTurns is in force
	peers       Peers                         // nil for a gateway on its own
	id          string                        // tells this gateway from its peers

	mu       sync.Mutex
	queues   map[string]*queue // of the domains with a turn that is held or awaited
	rates    table[limitKey, schedule]
	delays   table[limitKey, schedule]
	backlogs table[party, *backlog]
	windows  table[windowKey, window]
	pauses   table[pauseKey, pause]
	unpaused table[string, unpausedAt] // by site

	responseTimes  table[responseKey, responseTimes]
	refusedPages   *lru.Cache[pageKey, refusedPage]
	log            changeLog
	missedWindowAt time.Time // see slack

	maxRemembered int // see SetMaxSites
	lastFull      time.Time
}

// New returns the Pacer of a gateway on its own.
func New() *Pacer { return NewShared("", nil) }

// NewShared returns a Pacer that keeps delays, shared rates and slowdowns together with other gateways. Each process
// needs its own id.
func NewShared(id string, peers Peers) *Pacer {
	p := &Pacer{id: id, peers: peers, queues: map[string]*queue{}, maxRemembered: MinRemembered}
	p.log.signal = make(chan struct{}, 1)
	p.refusedPages = lru.New[pageKey, refusedPage](maxRefusedPages)
	p.nextUnpause.Store(new(make(chan struct{})))
	return p
}

// HoldTurns makes Acquire wait, whatever its deadline, until release is called. It is for the first moments of a
// process, which has no tunnel yet.
func (p *Pacer) HoldTurns() (release func()) {
	hold := make(chan struct{})
	p.hold.Store(&hold)
	return sync.OnceFunc(func() {
		p.hold.Store(nil)
		close(hold)
	})
}

// Acquire waits for a turn, which the caller must release or cancel. Its error is that of ctx, ErrOutdated, or a
// *TimeoutError at the deadline or for a pause that r does not wait out.
func (p *Pacer) Acquire(ctx context.Context, r Request, deadline time.Time) (*Turn, error) {
	if hold := p.hold.Load(); hold != nil {
		select {
		case <-*hold:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if !r.isLimited() && p.allPausesOver() {
		return nil, nil //nolint:nilnil // see Turn
	}

	t, granted := p.enqueue(r, deadline)
	if granted {
		return t, nil
	}

	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	if !r.GiveUpAt.IsZero() {
		giveUp := time.AfterFunc(time.Until(r.GiveUpAt), func() { t.failIfPausedAt(deadline) })
		defer giveUp.Stop()
	}

	select {
	case <-t.granted:
		return t, nil
	case <-ctx.Done():
		t.Cancel()
		return nil, ctx.Err()
	case <-r.Outdated:
		t.Cancel()
		return nil, ErrOutdated
	case left := <-t.pauseTooLong:
		t.Cancel()
		return nil, &TimeoutError{Paused: true, RetryAfter: left}
	case <-timeout.C:
		defer t.Cancel()
		return nil, t.timeoutError()
	}
}

// TryInTunnel records the start of a request in an open tunnel if nothing is in its way, and reports that. It is
// the usual case, and much cheaper than preparing to wait.
func (p *Pacer) TryInTunnel(r Request) (started bool) {
	if !p.allPausesOver() {
		return false
	}
	if !r.isLimited() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.queues[r.domain()]; q != nil && len(q.line) > 0 {
		return false
	}
	t := p.newTurn(r)
	now := time.Now()
	if wait, _ := p.wait(t, now); wait > 0 {
		return false
	}
	if p.isShared(t, now) && !p.windows.get(p.windowKey(t, now)).includes(now) {
		return false
	}
	p.book(t, now)
	return true
}

// Borrow records a start that did not wait for its turn. Later turns make up for it.
func (p *Pacer) Borrow(r Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.newTurn(r)
	now := time.Now()
	if p.isShared(t, now) {
		// The window stays unused, so the other gateways make up for the start too.
		wait, _ := p.wait(t, now)
		claim := p.claim(t, wait, 1, MaxPause, now)
		claim.Slowed.SkipsLine = true
		go p.peers.Reserve(claim)
	}
	p.book(t, now)
}

func (p *Pacer) enqueue(r Request, deadline time.Time) (_ *Turn, granted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[r.domain()]
	if q == nil {
		pauseIsOver := time.Now().After(p.pauses.get(pauseKey{site: r.Site}).overAt())
		hasRoom := len(p.pauses.values) < p.maxRemembered
		if pauseIsOver && hasRoom && !r.isLimited() {
			return nil, true
		}
	}
	t := p.newTurn(r)
	t.timesOutAt = deadline
	if q == nil {
		q = newQueue(p, t.domain)
		p.queues[t.domain] = q
	}
	q.add(t, r.Client)
	q.dispatch()
	if !t.held {
		t.granted = make(chan struct{})
		t.pauseTooLong = make(chan time.Duration, 1)
		t.notePause(time.Until(p.pauses.get(pauseKey{site: r.Site}).until))
	}
	return t, t.held
}

// queuesOf returns the queues that can have turns of a site: its own, and those of its parent domains. Like the
// methods below, it needs the lock.
func (p *Pacer) queuesOf(site string) (queues []*queue) {
	for domain := site; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		if q := p.queues[domain]; q != nil {
			queues = append(queues, q)
		}
	}
	return queues
}

// wait returns the time until the site's pause, the rates, the site's response time, the host's delay and the room in
// the tables allow t, and which of them takes the longest.
func (p *Pacer) wait(t *Turn, now time.Time) (longest time.Duration, cause obstacle) {
	if wait := p.pauses.get(pauseKey{site: t.site}).wait(t.kind, now); wait > 0 {
		longest = wait
		cause = obstacle{site: t.site}
	}
	for _, rate := range t.rates {
		if wait := rate.wait(&p.rates, t.kind, now); wait > longest {
			longest = wait
			cause = obstacle{rate: rate.limitKey}
		}
	}
	ownWait := max(p.waitForSlowSite(t, now), t.delay.wait(&p.delays, t.kind, now), p.waitForRoom(t, now))
	if ownWait > longest {
		return ownWait, obstacle{}
	}
	return longest, cause
}

// book enters t in the schedules of its rates, its delay and the site's slowdown.
func (p *Pacer) book(t *Turn, now time.Time) {
	p.useWindow(t, now)
	for i := range t.rates {
		t.rates[i].book(&p.rates, t.kind, now, p.spacing(t.rates[i]))
	}
	t.delay.book(&p.delays, t.kind, now, p.spacing(t.delay))
	p.bookAtSlowSite(t, now)
	last := p.pauses.get(pauseKey{site: t.site})
	if !last.until.IsZero() {
		t.slowdownBooking = last.book(t.kind, now)
		p.storeCounts(pauseKey{site: t.site}, last)
	}
}

func (p *Pacer) cancelBookings(t *Turn) {
	for _, rate := range t.rates {
		rate.cancel(&p.rates, t)
	}
	t.delay.cancel(&p.delays, t)
	p.cancelAtSlowSite(t, time.Now())
	if t.slowdownBooking > 0 {
		last := p.pauses.get(pauseKey{site: t.site})
		last.schedule.cancel(t.kind, t.slowdownBooking)
		if t.kind.hidesResponse() {
			last.counts.Unreported--
		}
		p.storeCounts(pauseKey{site: t.site}, last)
	}
}

// spacing returns the time that must follow a start under l.
func (p *Pacer) spacing(l limit) time.Duration {
	if !l.shared {
		return l.spacing
	}
	return time.Duration(float64(min(l.spacing, maxSharedSpacing)) * p.peers.Stretch())
}
