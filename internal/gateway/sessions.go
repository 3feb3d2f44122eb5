package gateway

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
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
	selector selector
	member   *member
	// standIn served the id during an unconfirmed ejection of member. If that ejection is confirmed, the
	// id stays with standIn, even if member is back by its next request.
	standIn  *member
	ejection *ejection
}

func (s *session) pinFor(sel selector) *pin {
	i := slices.IndexFunc(s.pins, func(p pin) bool { return p.selector == sel })
	if i >= 0 {
		return &s.pins[i]
	}
	s.pins = append(s.pins[max(0, len(s.pins)-maxPins+1):], pin{selector: sel})
	return &s.pins[len(s.pins)-1]
}

// pickPinned returns the member that r's sticky id is pinned to, or nil if this attempt needs another.
//
// The pin moves only if its member has left, is banned by the site, or has a confirmed ejection. Even
// then it moves in recordExit, once another member has served the request. A member that fails just
// one site keeps the id, which may be logged in at other sites.
func (b *balancer) pickPinned(r *request, allowed func(*member) bool) *member {
	s := b.sessions.use(sessionKeyOf(r.grant, r.session))
	b.applyReport(s, r)
	g, p := r.group, s.pinFor(r.selector)
	if p.ejection.confirmedSince(g.outage) {
		*p = pin{selector: p.selector, member: p.standIn}
	}
	m := g.find(p.member)
	var e *ejection
	if m != nil {
		e = m.ejection.Load()
	}
	if m == nil || !allowed(m) || e.confirmedSince(g.outage) {
		r.stalePin = new(*p)
		return nil
	}
	// An unconfirmed ejection may be over, so the id tries its own member, unless it has just seen it fail.
	awaitsCheck := e != nil && e == p.ejection && m.checking.Load()
	if awaitsCheck || r.hasTried(m) {
		return nil
	}
	if _, avoided := b.health.avoidance(r.destination, m.upstream); avoided {
		r.skipped = append(r.skipped, m)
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
	if r.session == "" {
		return
	}
	s := b.sessions.use(sessionKeyOf(r.grant, r.session))
	// since may be ahead of this clock, because another process wrote the report.
	if now := time.Now(); (s.exit == nil || s.exit.exit != m.exit) && now.After(s.since) {
		s.since = now
	}
	s.exit = m
	p := s.pinFor(r.selector)
	switch {
	case p.member == nil, p.member.upstream == m.upstream,
		r.stalePin != nil && p.member == r.stalePin.member: // unless a concurrent request has moved it
		*p = pin{selector: p.selector, member: m}
	default:
		if e := p.member.ejection.Load(); e != nil {
			p.standIn, p.ejection = m, e
		}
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
