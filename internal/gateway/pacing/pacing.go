// Package pacing decides when a request to a site may start: within the site's rate and concurrency,
// not while it has asked for a pause, and fairly among clients.
package pacing

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// maxRemembered bounds the pauses, and separately the rates of sites without a request under way. They
// are apart so that a crawl of many sites cannot make the Pacer forget a pause.
const maxRemembered = 20_000

// Limits are those of one site. Zero is unlimited.
type Limits struct {
	Rate        float64 // starts per second
	Concurrency int
}

// Client is a party that gets an equal share of a site.
type Client struct {
	Token string
	Addr  netip.Addr
}

// Pacer is safe for concurrent use.
type Pacer struct {
	lastOverAt atomic.Pointer[time.Time] // the latest pause.overAt; nil before the first pause

	mu        sync.Mutex
	queues    map[string]*queue // of the sites with a turn that is held or awaited
	nextStart *lru.Cache[pauseKey, time.Time]
	pauses    *lru.Cache[pauseKey, pause]
}

// New returns a Pacer.
func New() *Pacer {
	return &Pacer{
		queues: map[string]*queue{}, nextStart: lru.New[pauseKey, time.Time](maxRemembered),
		pauses: lru.New[pauseKey, pause](maxRemembered),
	}
}

// queue holds the turns of one site. The Pacer's lock guards it.
type queue struct {
	pacer  *Pacer
	site   string
	limits Limits
	timer  *time.Timer // calls dispatch when a pause or the rate next allows a start

	clients map[party]*share
	line    []*share // the clients with a waiting turn, in the order of their next one
	held    int
	pending int // held turns that the site has not answered
}

// party is a client's requests of one kind. Those inside its open tunnels need no room in the
// concurrency, so they must not wait behind those that do.
type party struct {
	Client
	inTunnel bool
}

// share is one party's part of a queue.
type share struct {
	party
	waiting []*Turn
	held    int
}

// Turn is the permission to send one request or keep one tunnel. A nil Turn, for a site that nothing
// limits, is valid.
type Turn struct {
	queue         *queue
	share         *share
	granted       chan struct{} // closed when the turn is held; nil if it never waited
	held, pending bool
}

// TimeoutError means that a turn did not come in time.
type TimeoutError struct {
	Paused     bool          // the site has asked for a pause; otherwise its limits are in the way
	RetryAfter time.Duration // what remains of the pause, or the time that the queue needs
}

func (*TimeoutError) Error() string { return "the request's turn did not come in time" }

// Acquire waits for a turn, which the caller must release. Its error is that of ctx, or a *TimeoutError
// at the deadline. All calls for a site must give the same limits.
func (p *Pacer) Acquire(ctx context.Context, site string, limits Limits, c Client, deadline time.Time) (*Turn, error) {
	if limits == (Limits{}) && p.allPausesOver() {
		return nil, nil //nolint:nilnil // see Turn
	}
	return p.acquire(ctx, site, limits, party{Client: c}, deadline)
}

// AwaitInTunnel is Acquire for a further request in an open tunnel, which already has its place in the
// concurrency.
func (p *Pacer) AwaitInTunnel(ctx context.Context, site string, limits Limits, c Client, deadline time.Time) error {
	if !p.PacesTunnels(limits) {
		return nil
	}
	t, err := p.acquire(ctx, site, limits, party{c, true}, deadline)
	t.Release()
	return err
}

// PacesTunnels reports whether a request in an open tunnel may have to wait, for its site or its exit.
func (p *Pacer) PacesTunnels(limits Limits) bool { return limits.Rate > 0 || !p.allPausesOver() }

// Borrow records a start that did not wait for its turn. Later turns make up for it.
func (p *Pacer) Borrow(site string, limits Limits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key, now := pauseKey{site: strings.Clone(site)}, time.Now()
	p.nextStart.Add(key, now.Add(p.wait(key, now)+p.spacing(site, limits, now)))
}

func (p *Pacer) acquire(ctx context.Context, site string, limits Limits, c party, deadline time.Time) (*Turn, error) {
	t, granted := p.enqueue(site, limits, c)
	if granted {
		return t, nil
	}
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	select {
	case <-t.granted:
		return t, nil
	case <-ctx.Done():
		t.Release()
		return nil, ctx.Err()
	case <-timeout.C:
		defer t.Release()
		return nil, t.queue.timeoutError()
	}
}

func (p *Pacer) enqueue(site string, limits Limits, c party) (_ *Turn, granted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[site]
	if q == nil {
		if last, _ := p.pauses.Peek(pauseKey{site: site}); limits == (Limits{}) && time.Now().After(last.overAt()) {
			return nil, true
		}
		q = &queue{pacer: p, site: strings.Clone(site), limits: limits, clients: map[party]*share{}}
		p.queues[q.site] = q
	}
	s := q.clients[c]
	if s == nil {
		s = &share{party: c}
		q.clients[c] = s
	}
	t := &Turn{queue: q, share: s}
	if s.waiting = append(s.waiting, t); len(s.waiting) == 1 {
		q.line = append(q.line, s)
	}
	if q.dispatch(); !t.held {
		t.granted = make(chan struct{})
	}
	return t, t.held
}

// dispatch grants the turns that may start now, and sets the timer for the next.
func (q *queue) dispatch() {
	for i := q.next(); i >= 0; i = q.next() {
		now := time.Now()
		wait := q.pacer.wait(pauseKey{site: q.site}, now)
		if last, _ := q.pacer.pauses.Peek(pauseKey{site: q.site}); q.pending > 0 {
			wait = max(wait, last.recoveredAt().Sub(now))
		}
		if wait > 0 {
			q.dispatchAfter(wait)
			return
		}
		q.grant(i, now)
	}
}

func (q *queue) full() bool { return q.limits.Concurrency > 0 && q.held >= q.limits.Concurrency }

func (q *queue) dispatchAfter(wait time.Duration) {
	if q.timer != nil {
		q.timer.Reset(wait)
		return
	}
	q.timer = time.AfterFunc(wait, func() {
		q.pacer.mu.Lock()
		defer q.pacer.mu.Unlock()
		q.dispatch()
	})
}

// next returns the position in line of the party whose turn it is, or -1 if the concurrency leaves none.
// Taking turns shares a rate. To share the concurrency too, the client that holds the least goes first.
func (q *queue) next() int {
	i := slices.IndexFunc(q.line, func(s *share) bool { return s.inTunnel || !q.full() })
	if i < 0 || q.line[i].inTunnel || q.limits.Concurrency == 0 {
		return i
	}
	return q.leastHolding()
}

// leastHolding returns the position of the party that holds the least among those that need room in the
// concurrency, or -1.
func (q *queue) leastHolding() int {
	first := -1
	for i, s := range q.line {
		if !s.inTunnel && (first < 0 || s.held < q.line[first].held) {
			first = i
		}
	}
	return first
}

func (q *queue) grant(i int, now time.Time) {
	s := q.line[i]
	t := s.waiting[0]
	if s.waiting, q.line = s.waiting[1:], slices.Delete(q.line, i, i+1); len(s.waiting) > 0 {
		q.line = append(q.line, s)
	}
	t.held, t.pending = true, true
	q.hold(s, 1)
	q.pending++
	if spacing := q.pacer.spacing(q.site, q.limits, now); spacing > 0 {
		q.pacer.nextStart.Add(pauseKey{site: q.site}, now.Add(spacing))
	}
	if t.granted != nil {
		close(t.granted)
	}
}

func (q *queue) hold(s *share, turns int) {
	s.held += turns
	if !s.inTunnel {
		q.held += turns
	}
}

// spacing returns the time between starts: that of the rate, or more after a pause.
func (p *Pacer) spacing(site string, limits Limits, now time.Time) time.Duration {
	last, _ := p.pauses.Peek(pauseKey{site: site})
	if limits.Rate == 0 {
		return last.spacing(now)
	}
	return max(last.spacing(now), time.Duration(float64(time.Second)/limits.Rate))
}

func (q *queue) timeoutError() *TimeoutError {
	if left := q.pacer.Paused(q.site, ""); left > 0 {
		return &TimeoutError{Paused: true, RetryAfter: left}
	}
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	now, others := time.Now(), -1 // the turn that has timed out is still in line
	for _, s := range q.line {
		others += len(s.waiting)
	}
	first := q.pacer.wait(pauseKey{site: q.site}, now)
	return &TimeoutError{RetryAfter: first + time.Duration(max(others, 0))*q.pacer.spacing(q.site, q.limits, now)}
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

// Release ends the turn, or the wait for it. Call it once.
func (t *Turn) Release() {
	if t == nil {
		return
	}
	q, s := t.queue, t.share
	q.pacer.mu.Lock()
	defer q.pacer.mu.Unlock()
	if t.answer(); t.held {
		t.held = false
		q.hold(s, -1)
	} else if s.waiting = slices.DeleteFunc(s.waiting, func(w *Turn) bool { return w == t }); len(s.waiting) == 0 {
		q.line = slices.DeleteFunc(q.line, func(other *share) bool { return other == s })
	}
	if s.held == 0 && len(s.waiting) == 0 {
		delete(q.clients, s.party)
	}
	if q.dispatch(); len(q.clients) > 0 {
		return
	}
	delete(q.pacer.queues, q.site)
	if q.timer != nil {
		q.timer.Stop()
	}
}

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
