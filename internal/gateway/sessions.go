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
}

func (s *session) pinFor(sel selector) *pin {
	i := slices.IndexFunc(s.pins, func(p pin) bool { return p.selector == sel })
	if i >= 0 {
		return &s.pins[i]
	}
	s.pins = append(s.pins[max(0, len(s.pins)-maxPins+1):], pin{selector: sel})
	return &s.pins[len(s.pins)-1]
}

// pickSticky returns the member that r's sticky id is pinned to, or another if that one is no longer
// usable. recordExit moves the pin after a success. A failover alone does not move it.
func (b *balancer) pickSticky(g *group, r *request, usable func(*member) bool) *member {
	key := sessionKeyOf(r.grant, r.session)
	s, ok := b.sessions.Get(key)
	if !ok {
		s = new(session)
		b.sessions.Add(key, s)
	}
	s.usedAt = time.Now()
	b.applyReport(s, r)

	untried := func(m *member) bool { return usable(m) && !r.hasTried(m) }
	p := s.pinFor(r.selector)
	if p.member != nil {
		if m := g.table.byKey[p.member.upstreamKey]; m != nil && g.contains(m) && usable(m) {
			if r.hasTried(m) {
				return g.rendezvous(key.id, untried)
			}
			return m
		}
	}
	r.stalePin = new(*p)
	return g.rendezvous(key.id, untried)
}

// rendezvous returns the usable member with the highest hash for id, or nil. It ranks exits before
// names, so that an exit with many proxies gets no more ids. The result is the same in every process.
func (g *group) rendezvous(id uint64, usable func(*member) bool) (best *member) {
	var bestExit, bestName uint64
	for i, hash := range g.exitHashes {
		exit := mix(id ^ hash)
		if exit < bestExit {
			continue
		}
		m := g.members[i]
		if name := mix(id ^ m.nameHash); (exit > bestExit || name >= bestName) && usable(m) {
			best, bestExit, bestName = m, exit, name
		}
	}
	return best
}

// mix is the finaliser of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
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

// recordExit notes that m served r.
func (b *balancer) recordExit(r *request, m *member) {
	b.updateSession(r, func(s *session) {
		// since may be ahead of this clock, because another process wrote the report.
		if now := time.Now(); (s.exit == nil || s.exit.exit != m.exit) && now.After(s.since) {
			s.since = now
		}
		s.exit = m
		// Keep a pin that a concurrent request has already moved.
		if p := s.pinFor(r.selector); r.stalePin != nil && *p == *r.stalePin {
			p.member = m
		}
	})
}

// touchSession restarts the idle timeout of r's sticky id.
func (b *balancer) touchSession(r *request) { b.updateSession(r, func(*session) {}) }

func (b *balancer) updateSession(r *request, update func(*session)) {
	if r.session == "" {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.sessions.Get(sessionKeyOf(r.grant, r.session)); ok {
		s.usedAt = time.Now()
		update(s)
	}
}

func (b *balancer) expireSessions() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for {
		if _, s, ok := b.sessions.GetOldest(); !ok || time.Since(s.usedAt) < b.sessionTimeout {
			return
		}
		b.sessions.RemoveOldest()
	}
}

func (b *balancer) sessionCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sessions.Len()
}

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (g *Gateway) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	g.balancer.mu.Lock()
	defer g.balancer.mu.Unlock()
	s, ok := g.balancer.sessions.Peek(sessionKeyOf(grant, id))
	if !ok || s.exit == nil {
		return "", "", false
	}
	if s.exit.proxy != nil {
		egressIP = s.exit.exit
	}
	return s.exit.name, egressIP, true
}
