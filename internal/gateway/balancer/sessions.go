package balancer

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// maxPins is the number of selectors with which one sticky id can be pinned at a time. The selectors that the
// rules of sites have narrowed are counted apart, so that visiting many such sites cannot cost an id its usual exit.
const maxPins = 8

// sessionKey includes the token's name, so that one client cannot move another's sticky ids.
type sessionKey struct {
	token string
	id    uint64
}

func sessionKeyOf(grant *access.Grant, id string) sessionKey {
	return sessionKey{grant.Name, xxhash.Sum64String(id)}
}

// session is the state of a sticky id.
type session struct {
	pins   []pin
	usedAt time.Time
	exit   *Candidate // served the latest request
	since  time.Time  // ban reports up to this time are handled, or concern an earlier exit
}

type pin struct {
	selector  proxyselector.Selector
	narrowed  bool // selector is not that of a user name, but includes the exits of a site's rule
	candidate *Candidate
	moved     *move // nil unless an ejection moved the pin
}

// move is a pin's departure from an ejected candidate.
type move struct {
	from     *Candidate
	ejection *ejection
	at       time.Time
	// outageFollowed is set once the whole group has failed within outageGrace of the ejection. It is
	// stored because the group remembers only its latest outage.
	outageFollowed bool
}

// leave moves p to m, because its candidate is ejected. If candidates fail in quick succession, p remembers
// only the first.
func (p *pin) leave(e *ejection, m *Candidate) {
	if p.moved == nil || time.Since(p.moved.ejection.start) > outageGrace {
		p.moved = &move{from: p.candidate, ejection: e, at: time.Now()}
	}
	p.candidate = m
}

// reconsider undoes a move that has turned out to be no fault of the candidate: it passed its first
// check, or it was merely among the first to fail in an outage of the whole group.
//
// After an outage, the pin returns only once the candidate is back. If it returned sooner and the candidate
// stayed down, the id would need a stand-in again, and would get whichever exit had recovered first.
// Until that is decided, reconsider returns the candidate, which needs a check. If the candidate is still
// down when the group has recovered, the move is final.
func (p *pin) reconsider(g *group) (undecided *Candidate) {
	mv := p.moved
	if mv == nil {
		return nil
	}
	mv.noteOutage(g)
	origin := g.find(mv.from)
	isBack := origin != nil && !origin.IsEjected()
	staysDown := !g.recovering() && (origin == nil || origin.ejection.Load().confirmedSince(g.outage))
	switch {
	case mv.wasFalseAlarm(), mv.outageFollowed && isBack:
		p.candidate = mv.from
		p.moved = nil
	case mv.outageFollowed && staysDown:
		p.moved = nil
	case mv.outageFollowed:
		return origin
	}
	return nil
}

func (mv *move) noteOutage(g *group) {
	if !g.outageStart.Before(mv.at) && g.outageStart.Sub(mv.ejection.start) <= outageGrace {
		mv.outageFollowed = true
	}
}

// wasFalseAlarm reports whether the ejection ended before any check confirmed it.
func (mv *move) wasFalseAlarm() bool {
	return mv.from.ejection.Load() != mv.ejection && mv.ejection.confirmed.Load() == 0
}

// findPin returns nil if there is no pin for a selector.
func (s *session) findPin(selector proxyselector.Selector) *pin {
	i := slices.IndexFunc(s.pins, func(p pin) bool { return p.selector == selector })
	if i < 0 {
		return nil
	}
	return &s.pins[i]
}

// pinFor is findPin, but adds a missing pin. That may replace the oldest of its kind.
func (s *session) pinFor(selector proxyselector.Selector, narrowed bool) *pin {
	if p := s.findPin(selector); p != nil {
		return p
	}
	sameKind := 0
	for i, p := range slices.Backward(s.pins) {
		if p.narrowed == narrowed {
			sameKind++
		}
		if sameKind == maxPins {
			s.pins = slices.Delete(s.pins, i, i+1)
			break
		}
	}
	s.pins = append(s.pins, pin{selector: selector, narrowed: narrowed})
	return &s.pins[len(s.pins)-1]
}

// pinOf returns the pin for sel's group. If a rule has narrowed the group, a new pin starts at the id's usual exit,
// provided that the rule allows it. A new rule then moves only the ids that it must.
func (s *session) pinOf(sel *Selection) *pin {
	wanted := sel.group.key.selector
	narrowed := wanted != sel.Selector
	p := s.pinFor(wanted, narrowed)
	if !narrowed || p.candidate != nil {
		return p
	}
	if usual := s.findPin(sel.Selector); usual != nil && usual.candidate != nil && wanted.Matches(usual.candidate.Attrs) {
		p.candidate = usual.candidate
	}
	return p
}

// pickPinned returns the candidate that sel's sticky id is pinned to, or nil if this attempt needs another.
//
// The pin moves only if its candidate has left, is banned by the site, or is ejected. Even then it moves
// in recordExit, once another candidate has served the request. A candidate that fails just one site keeps
// the id, which may be logged in at other sites.
func (b *Balancer) pickPinned(sel *Selection, allowed func(*Candidate) bool) *Candidate {
	s := b.sessions.use(sessionKeyOf(sel.Grant, sel.Session))
	b.applyReport(s, sel)
	g, p := sel.group, s.pinOf(sel)
	if origin := p.reconsider(g); origin != nil {
		sel.skipped = append(sel.skipped, origin)
	}
	m := g.find(p.candidate)
	if m != nil && p.candidate.isPlaceholder {
		p.candidate = m
	}
	sel.moving = p.candidate != nil
	if m == nil || !allowed(m) {
		sel.stalePin = p.candidate
		return nil
	}
	// An ejection may be over, unless a check has confirmed it. While the group recovers, the candidate may
	// be back at any moment, so only the risk of a timeout is a reason not to try it.
	e := m.ejection.Load()
	isDown := e.confirmedSince(g.outage) && (!g.recovering() || e.timedOut)
	if _, avoided := b.health.avoidance(sel.Destination, m.Proxy); isDown || avoided {
		sel.skipped = append(sel.skipped, m)
		return nil
	}
	if sel.hasTried(m) || sel.forbidsPort(m) {
		return nil
	}
	return m
}

// applyReport bans the session's exit if its id was reported to a process that does not know the pin.
func (b *Balancer) applyReport(s *session, sel *Selection) {
	if s.exit == nil {
		return
	}
	domain, at := b.opts.Bans.SessionReportedAt(sel.Grant.Name, sel.Session, sel.Destination.Host)
	if !at.After(s.since) {
		return
	}
	s.since = at
	b.Ban(s.exit, domain)
}

// recordExit notes that m served sel. The caller holds the lock.
func (b *Balancer) recordExit(sel *Selection, m *Candidate) {
	if sel.Session == "" || sel.DeniedExit != nil {
		return
	}
	s := b.sessions.use(sessionKeyOf(sel.Grant, sel.Session))
	// since may be ahead of this clock, because another process wrote the report.
	if now := time.Now(); (s.exit == nil || s.exit.ExitID != m.ExitID) && now.After(s.since) {
		s.since = now
	}
	s.exit = m
	p := s.pinOf(sel)
	// A stale pin may have been moved by a concurrent request.
	if p.candidate == nil || p.candidate == sel.stalePin {
		p.candidate = m
		p.moved = nil
		return
	}
	// Failing some sites says little about the id's other sites, so that needs confirmation first.
	e := p.candidate.ejection.Load()
	if e != nil && !sel.group.recovering() && (e.sites == nil || e.confirmedSince(sel.group.outage)) {
		p.leave(e, m)
	}
}

// TouchSession restarts the idle timeout of sel's sticky id.
func (sel *Selection) TouchSession() {
	b := sel.balancer
	if sel.Session == "" {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions.touch(sessionKeyOf(sel.Grant, sel.Session))
}

func (b *Balancer) expireSessions() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions.expire()
}

// SessionCount returns the number of pinned sticky ids.
func (b *Balancer) SessionCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sessions.count
}

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (b *Balancer) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.sessions.peek(sessionKeyOf(grant, id))
	if s == nil || s.exit == nil {
		return "", "", false
	}
	if s.exit.Resource != nil {
		egressIP = s.exit.ExitID
	}
	return s.exit.Name, egressIP, true
}
