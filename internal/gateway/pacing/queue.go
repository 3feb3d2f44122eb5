package pacing

import (
	"math"
	"slices"
	"time"
)

// never is the wait for something that calls dispatch when it happens.
const never time.Duration = math.MaxInt64

// queue holds the turns of one domain. The Pacer's lock guards it.
type queue struct {
	pacer  *Pacer
	domain string
	timer  *time.Timer // calls dispatch when a pause, a rate or a delay next allows a start

	clients map[party]*share
	line    []*share         // the clients with a waiting turn, in the order of their next one
	held    map[limitKey]int // the turns that take room in each concurrency
	pending map[string]int   // by site: held turns that it has not answered

	mayStandAside bool // a turn that has a delay, or may need a window, has been added
}

func newQueue(p *Pacer, domain string) *queue {
	return &queue{
		pacer:   p,
		domain:  domain,
		clients: map[party]*share{},
		held:    map[limitKey]int{},
		pending: map[string]int{},
	}
}

// party is a client's requests of one kind, under the same limits. They go in the order of their arrival, so requests
// that can wait for different things need different parties. For example, those inside open tunnels need no room in the
// concurrency, and must not wait behind those that do.
type party struct {
	Client
	site        string
	rate, place limitKey // the strictest of each, which determines the others
	host        string   // set if it has a delay
	inTunnel    bool
	first       bool // in their tunnels, which have already stood in line
	exempt      bool // from the rate of a slow site
}

// share is one party's part of a queue.
type share struct {
	party
	waiting []*Turn
	chosen  int // the position in waiting of the turn to grant next; valid only within dispatch
	held    int
	aside   bool // it keeps its place in line, but lets others pass; see standAside
	stopped bool // by choose, or by the obstacle of its own turn or of an earlier one; valid only within nextDue
}

func (s *share) mayGo() bool { return !s.aside && !s.stopped }

func (s *share) nextTurn() *Turn { return s.waiting[s.chosen] }

// choose sets s.chosen to the oldest turn whose client will wait for the response. If there is none, it returns the
// time after which to look again. The workers that give up until then will bring new requests.
func (s *share) choose(now time.Time) (retryAfter time.Duration) {
	retryAfter = never
	for i, t := range s.waiting {
		wait := t.passOverFor(now)
		if wait == 0 {
			s.chosen = i
			return 0
		}
		retryAfter = min(retryAfter, wait)
	}

	s.chosen = 0
	if !s.waiting[0].backlog.isConfirmed { // a guess must not leave the site idle
		return 0
	}
	return retryAfter
}

func (t *Turn) party(client Client) party {
	return party{
		Client:   client,
		site:     t.site,
		rate:     t.strictestRate().limitKey,
		place:    t.places[len(t.places)-1].limitKey,
		host:     t.delay.scope,
		inTunnel: t.kind.inTunnel(),
		first:    t.kind == FirstInTunnel,
		exempt:   t.wasExempt,
	}
}

func (q *queue) add(t *Turn, client Client) {
	owner := t.party(client)
	s := q.clients[owner]
	if s == nil {
		s = &share{party: owner}
		q.clients[owner] = s
	}
	t.queue = q
	t.share = s
	if t.delay.spacing > 0 || q.pacer.peers != nil {
		q.mayStandAside = true
	}
	if !t.arrived.IsZero() {
		t.backlog = q.pacer.backlogOf(owner, len(s.waiting) > 0)
	}
	t.countWaiting(1)
	s.waiting = append(s.waiting, t)
	if len(s.waiting) == 1 {
		q.line = append(q.line, s)
	}
}

// remove ends a turn or the wait for it, and passes its place on.
func (q *queue) remove(t *Turn) {
	s := t.share
	t.answer()
	if t.held {
		t.held = false
		q.hold(t, -1)
	} else {
		t.countWaiting(-1)
		s.waiting = slices.DeleteFunc(s.waiting, func(other *Turn) bool { return other == t })
		if len(s.waiting) == 0 {
			q.line = slices.DeleteFunc(q.line, func(other *share) bool { return other == s })
		}
	}
	if s.held == 0 && len(s.waiting) == 0 {
		delete(q.clients, s.party)
	}
	if len(q.clients) > 0 {
		q.dispatch()
		return
	}
	delete(q.pacer.queues, q.domain)
	if q.timer != nil {
		q.timer.Stop()
	}
}

// dispatch grants the turns that may start now, and sets the timer for the next.
func (q *queue) dispatch() {
	for len(q.line) > 0 {
		now := time.Now()
		i, retryAfter := q.nextDue(now)
		if i < 0 {
			q.dispatchAfter(retryAfter)
			return
		}
		q.grant(i, now)
	}
}

// nextDue returns the position in line of the party that may start now. If there is none, it returns -1 and the time
// after which to look again.
func (q *queue) nextDue(now time.Time) (position int, retryAfter time.Duration) {
	retryAfter = never
	for _, s := range q.line {
		wait := s.choose(now)
		s.stopped = wait > 0
		if s.stopped {
			retryAfter = min(retryAfter, wait)
		}
	}
	retryAfter = min(retryAfter, q.standAside(now))

	for i := q.next(); i >= 0; i = q.next() {
		t := q.line[i].nextTurn()
		wait, cause := q.wait(t, now)
		if q.pacer.isShared(t, now) {
			if q.needsWindow(t, wait, now) {
				q.reserveWindow(t, wait, now)
				retryAfter = min(retryAfter, q.standAside(now)) // t may now stand aside
				continue
			}
			wait, cause = q.waitForWindow(t, wait, cause, now)
		}
		if wait <= 0 {
			return i, 0
		}
		retryAfter = min(retryAfter, wait)
		q.line[i].stopped = true
		for _, s := range q.line {
			if s.waiting[0].meets(cause) {
				s.stopped = true
			}
		}
	}
	return -1, retryAfter
}

// wait adds to Pacer.wait that a site gets one request at a time while it recovers from a pause.
func (q *queue) wait(t *Turn, now time.Time) (time.Duration, obstacle) {
	wait, cause := q.pacer.wait(t, now)
	if q.pending[t.site] == 0 {
		return wait, cause
	}
	recovery := q.pacer.pauses.get(pauseKey{site: t.site}).recoveredAt().Sub(now)
	if recovery > wait {
		return recovery, obstacle{site: t.site}
	}
	return wait, cause
}

// standAside marks the parties that wait for something which does not concern the whole site: the delay of their
// host, or their window. It returns the time until the first of them returns.
func (q *queue) standAside(now time.Time) (firstReturn time.Duration) {
	firstReturn = never
	if !q.mayStandAside {
		return firstReturn
	}
	for _, s := range q.line {
		t := s.nextTurn()
		wait := t.delay.wait(&q.pacer.delays, t.kind, now)
		if q.pacer.isShared(t, now) {
			wait = max(wait, q.asideForWindow(t, now))
		}
		s.aside = wait > 0
		if s.aside {
			firstReturn = min(firstReturn, wait)
		}
	}
	return firstReturn
}

func (q *queue) notePause(site string, left time.Duration) {
	for _, s := range q.line {
		if s.site != site {
			continue
		}
		for _, t := range s.waiting {
			t.notePause(left)
		}
	}
}

func (q *queue) isFull(p place) bool { return p.max > 0 && q.held[p.limitKey] >= p.max }

// hasRoom reports whether the concurrencies allow a party's next turn.
func (q *queue) hasRoom(s *share) bool {
	return s.inTunnel || !slices.ContainsFunc(s.waiting[0].places, q.isFull)
}

func (q *queue) dispatchAfter(wait time.Duration) {
	if wait == never {
		return
	}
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

// next returns the position in line of the party whose turn it is, or -1 if none can go.
// Taking turns shares a rate. To share the concurrency too, the client that holds the least goes first.
func (q *queue) next() int {
	if i := slices.IndexFunc(q.line, func(s *share) bool { return s.first && s.mayGo() }); i >= 0 {
		return i
	}
	next := slices.IndexFunc(q.line, func(s *share) bool { return s.mayGo() && q.hasRoom(s) })
	if next < 0 || q.line[next].inTunnel {
		return next
	}
	contested := q.line[next].waiting[0].places[0]
	if contested.max == 0 {
		return next
	}
	for i, s := range q.line {
		if s.held >= q.line[next].held || s.inTunnel || !s.mayGo() {
			continue
		}
		if s.waiting[0].hasPlace(contested.limitKey) && q.hasRoom(s) {
			next = i
		}
	}
	return next
}

// isKeptOutBy reports whether a party lacks room in a concurrency, and would have it if a held turn ended.
func (q *queue) isKeptOutBy(s *share, held *Turn, now time.Time) bool {
	if s.aside || q.hasRoom(s) {
		return false
	}
	t := s.waiting[0]
	for _, p := range t.places {
		if q.isFull(p) && !held.hasPlace(p.limitKey) {
			return false
		}
	}
	// A party that waits for its subdomain's own rate or pause could not use the room.
	wait, cause := q.pacer.wait(t, now)
	return wait <= 0 || held.meets(cause)
}

// hold changes the counts by 1 for a turn that starts, or by -1 for one that ends.
func (q *queue) hold(t *Turn, change int) {
	t.share.held += change
	if t.share.inTunnel {
		return
	}
	for _, p := range t.places {
		q.held[p.limitKey] += change
	}
}

func (q *queue) grant(i int, now time.Time) {
	s := q.line[i]
	t := s.nextTurn()
	copy(s.waiting[1:], s.waiting[:s.chosen]) // which moves only the turns that were passed over
	s.waiting = s.waiting[1:]
	t.countWaiting(-1)
	t.grantedAt = now
	q.line = slices.Delete(q.line, i, i+1)
	if len(s.waiting) > 0 {
		q.line = append(q.line, s)
	}
	t.held = true
	q.hold(t, 1)
	t.pending = true
	q.pending[t.site]++
	q.pacer.book(t, now)
	if t.granted != nil {
		close(t.granted)
	}
}
