package pacing

import (
	"math"
	"slices"
	"time"
)

// never is the wait for something that calls dispatch when it happens.
const never time.Duration = math.MaxInt64

// queue holds the turns of one site. The Pacer's lock guards it.
type queue struct {
	pacer       *Pacer
	site        string
	concurrency int
	timer       *time.Timer // calls dispatch when a pause, the rate or a delay next allows a start

	clients map[party]*share
	line    []*share // the clients with a waiting turn, in the order of their next one
	held    int
	pending int // held turns that the site has not answered

	mayStandAside bool // a turn with a delay or a shared rate has been added
}

// party is a client's requests of one kind. Those inside its open tunnels need no room in the
// concurrency, so they must not wait behind those that do.
type party struct {
	Client
	host     string // set if it has a delay, for which the client's other hosts must not wait
	inTunnel bool
	first    bool // in their tunnels, which have already stood in line
}

// share is one party's part of a queue.
type share struct {
	party
	waiting []*Turn
	held    int
	aside   bool // it keeps its place in line, but lets others pass; see standAside
}

func (q *queue) add(t *Turn, owner party) {
	s := q.clients[owner]
	if s == nil {
		s = &share{party: owner}
		q.clients[owner] = s
	}
	t.queue = q
	t.share = s
	if t.delay.spacing > 0 || t.isShared() {
		q.mayStandAside = true
	}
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
		q.hold(s, -1)
	} else {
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
	delete(q.pacer.queues, q.site)
	if q.timer != nil {
		q.timer.Stop()
	}
}

// dispatch grants the turns that may start now, and sets the timer for the next.
func (q *queue) dispatch() {
	for len(q.line) > 0 {
		now := time.Now()
		firstReturn := q.standAside(now)
		i := q.next()
		if i < 0 {
			q.dispatchAfter(firstReturn)
			return
		}
		t := q.line[i].waiting[0]
		wait := q.pacer.wait(q.site, t, now)
		if q.pending > 0 {
			recoveredAt := q.pacer.pauses.get(pauseKey{site: q.site}).recoveredAt()
			wait = max(wait, recoveredAt.Sub(now))
		}
		if t.isShared() {
			if q.needsWindow(t, wait, now) {
				q.reserveWindow(t, wait, now)
				continue // it may now stand aside
			}
			wait = q.waitForWindow(t, wait, now)
		}
		if wait > 0 {
			q.dispatchAfter(min(wait, firstReturn))
			return
		}
		q.grant(i, now)
	}
}

// standAside marks the parties that wait for something which does not concern the whole site: the delay of their
// host, or their window. It returns the time until the first of them returns.
func (q *queue) standAside(now time.Time) (firstReturn time.Duration) {
	firstReturn = never
	if !q.mayStandAside {
		return firstReturn
	}
	for _, s := range q.line {
		t := s.waiting[0]
		wait := t.delay.wait(&q.pacer.delays, t.kind, now)
		if t.isShared() {
			wait = max(wait, q.asideForWindow(t, now))
		}
		s.aside = wait > 0
		if s.aside {
			firstReturn = min(firstReturn, wait)
		}
	}
	return firstReturn
}

func (q *queue) notePause(left time.Duration) {
	for _, s := range q.line {
		for _, t := range s.waiting {
			t.notePause(left)
		}
	}
}

func (q *queue) full() bool { return q.concurrency > 0 && q.held >= q.concurrency }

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
	if i := slices.IndexFunc(q.line, func(s *share) bool { return s.first && !s.aside }); i >= 0 {
		return i
	}
	i := slices.IndexFunc(q.line, func(s *share) bool { return !s.aside && (s.inTunnel || !q.full()) })
	if i < 0 || q.line[i].inTunnel || q.concurrency == 0 {
		return i
	}
	return q.leastHolding()
}

// leastHolding returns the position of the party that holds the least among those that need room in the
// concurrency, or -1.
func (q *queue) leastHolding() int {
	first := -1
	for i, s := range q.line {
		if s.inTunnel || s.aside {
			continue
		}
		if first < 0 || s.held < q.line[first].held {
			first = i
		}
	}
	return first
}

func (q *queue) hold(s *share, turns int) {
	s.held += turns
	if !s.inTunnel {
		q.held += turns
	}
}

func (q *queue) grant(i int, now time.Time) {
	s := q.line[i]
	t := s.waiting[0]
	s.waiting = s.waiting[1:]
	q.line = slices.Delete(q.line, i, i+1)
	if len(s.waiting) > 0 {
		q.line = append(q.line, s)
	}
	t.held = true
	q.hold(s, 1)
	t.pending = true
	q.pending++
	q.pacer.book(q.site, t, now)
	if t.granted != nil {
		close(t.granted)
	}
}
