package gateway

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// maxPins is the number of selectors with which one sticky id can be pinned at a time.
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
	exit   *member   // served the latest request
	since  time.Time // ban reports up to this time are handled, or concern an earlier exit
}

type pin struct {
	selector proxyselector.Selector
	member   *member
	moved    *move // nil unless an ejection moved the pin
}

// move is a pin's departure from an ejected member.
type move struct {
	from     *member
	ejection *ejection
	at       time.Time
	// outageFollowed is set once the whole group has failed within outageGrace of the ejection. It is
	// stored because the group remembers only its latest outage.
	outageFollowed bool
}

// leave moves p to m, because its member is ejected. If members fail in quick succession, p remembers
// only the first.
func (p *pin) leave(e *ejection, m *member) {
	if p.moved == nil || time.Since(p.moved.ejection.start) > outageGrace {
		p.moved = &move{from: p.member, ejection: e, at: time.Now()}
	}
	p.member = m
}

// reconsider undoes a move that has turned out to be no fault of the member: it passed its first
// check, or it was merely among the first to fail in an outage of the whole group.
//
// After an outage, the pin returns only once the member is back. If it returned sooner and the member
// stayed down, the id would need a stand-in again, and would get whichever exit had recovered first.
// Until that is decided, reconsider returns the member, which needs a check. If the member is still
// down when the group has recovered, the move is final.
func (p *pin) reconsider(g *group) (undecided *member) {
	mv := p.moved
	if mv == nil {
		return nil
	}
	mv.noteOutage(g)
	origin := g.find(mv.from)
	isBack := origin != nil && !origin.isEjected()
	staysDown := !g.recovering() && (origin == nil || origin.ejection.Load().confirmedSince(g.outage))
	switch {
	case mv.wasFalseAlarm(), mv.outageFollowed && isBack:
		p.member, p.moved = mv.from, nil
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

func (s *session) pinFor(sel proxyselector.Selector) *pin {
	i := slices.IndexFunc(s.pins, func(p pin) bool { return p.selector == sel })
	if i >= 0 {
		return &s.pins[i]
	}
	s.pins = append(s.pins[max(0, len(s.pins)-maxPins+1):], pin{selector: sel})
	return &s.pins[len(s.pins)-1]
}

// pickPinned returns the member that r's sticky id is pinned to, or nil if this attempt needs another.
//
// The pin moves only if its member has left, is banned by the site, or is ejected. Even then it moves
// in recordExit, once another member has served the request. A member that fails just one site keeps
// the id, which may be logged in at other sites.
func (b *balancer) pickPinned(r *request, allowed func(*member) bool) *member {
	s := b.sessions.use(sessionKeyOf(r.grant, r.session))
	b.applyReport(s, r)
	g, p := r.group, s.pinFor(r.selector)
	if origin := p.reconsider(g); origin != nil {
		r.skipped = append(r.skipped, origin)
	}
	m := g.find(p.member)
	if m == nil || !allowed(m) {
		r.stalePin = p.member
		return nil
	}
	// An ejection may be over, unless a check has confirmed it. While the group recovers, the member may
	// be back at any moment, so only the risk of a timeout is a reason not to try it.
	e := m.ejection.Load()
	isDown := e.confirmedSince(g.outage) && (!g.recovering() || e.timedOut)
	if _, avoided := b.health.avoidance(r.destination, m.upstream); isDown || avoided {
		r.skipped = append(r.skipped, m)
		return nil
	}
	if r.hasTried(m) {
		return nil
	}
	return m
}

// applyReport bans the session's exit if its id was reported to a process that does not know the pin.
func (b *balancer) applyReport(s *session, r *request) {
	if s.exit == nil {
		return
	}
	domain, at := b.bans.SessionReportedAt(r.grant.Name, r.session, r.target.Host)
	if !at.After(s.since) {
		return
	}
	s.since = at
	if s.exit.proxy == nil {
		b.bans.BanStatic(s.exit.name, domain)
	} else {
		b.bans.Take(feedback.ReportOf(*s.exit.proxy, domain, v1.ReportBanned, time.Now()))
	}
}

// recordExit notes that m served r. The caller holds the lock.
func (b *balancer) recordExit(r *request, m *member) {
	if r.session == "" || r.refusedBy != nil {
		return
	}
	s := b.sessions.use(sessionKeyOf(r.grant, r.session))
	// since may be ahead of this clock, because another process wrote the report.
	if now := time.Now(); (s.exit == nil || s.exit.exit != m.exit) && now.After(s.since) {
		s.since = now
	}
	s.exit = m
	p := s.pinFor(r.selector)
	// A stale pin may have been moved by a concurrent request.
	if p.member == nil || p.member == r.stalePin {
		p.member, p.moved = m, nil
		return
	}
	// Failing some sites says little about the id's other sites, so that needs confirmation first.
	e := p.member.ejection.Load()
	if e != nil && !r.group.recovering() && (e.sites == nil || e.confirmedSince(r.group.outage)) {
		p.leave(e, m)
	}
}

// touchSession restarts the idle timeout of r's sticky id.
func (b *balancer) touchSession(r *request) {
	if r.session == "" {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions.touch(sessionKeyOf(r.grant, r.session))
}

func (b *balancer) expireSessions() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions.expire()
}

func (b *balancer) sessionCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sessions.count
}

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (g *Gateway) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	g.balancer.mu.Lock()
	defer g.balancer.mu.Unlock()
	s := g.balancer.sessions.peek(sessionKeyOf(grant, id))
	if s == nil || s.exit == nil {
		return "", "", false
	}
	if s.exit.proxy != nil {
		egressIP = s.exit.exit
	}
	return s.exit.name, egressIP, true
}
