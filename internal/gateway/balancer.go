package gateway

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// maxGroups bounds the cached selections, whose keys clients choose.
const maxGroups = 256

// balancer chooses upstreams: round robin over exits, or by sticky id.
type balancer struct {
	bans    *feedback.Box
	health  *siteHealth
	watch   *banWatch
	outages atomic.Uint64 // the current outageCount

	mu       sync.Mutex
	table    *table // the table from which groups were filled
	groups   *lru.Cache[groupKey, *group]
	cursors  *lru.Cache[cursorKey, *int]
	sessions *sessionTable
}

// cursorKey gives each host its own rotation. With a shared one, a client that alternates between
// two hosts would show each of them half of the exits.
type cursorKey struct {
	group groupKey
	host  uint64
}

// selection is the part of a request that the balancer and failover keep between attempts.
type selection struct {
	destination destination
	userAgent   string // of a plain request
	group       *group
	stalePin    *member       // the sticky id's pinned member, if it has left the group or is banned
	failures    []*proxyError // parallel to tried
	suspects    []suspect     // failed the request, perhaps through the site's fault
	skipped     []*member     // passed over as ejected or avoided, and due for a check
}

func newBalancer(bans *feedback.Box, health *siteHealth, watch *banWatch, limits Limits) *balancer {
	return &balancer{
		bans:     bans,
		groups:   lru.New[groupKey, *group](maxGroups),
		cursors:  lru.New[cursorKey, *int](maxSites),
		sessions: newSessionTable(limits.MaxSessions, limits.SessionTimeout),
		health:   health,
		watch:    watch,
	}
}

func (b *balancer) outageCount() outageCount { return outageCount(b.outages.Load()) }

// pick returns an upstream for r's next attempt, which its target has not banned.
func (b *balancer) pick(t *table, r *request) (*member, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g := b.group(t, r)
	switch {
	case len(g.members) == 0 && t.fleetUnknown:
		return nil, errFleetUnknown
	case len(g.members) == 0:
		return nil, errNoMatch
	}
	r.group = g
	if g.allEjected() {
		g.recordOutage(outageCount(b.outages.Add(1)))
	}
	banned := b.bans.For(r.target.Host)
	allowed := func(m *member) bool { return !banned(m.exit) && (r.refusedBy == nil || m.exit != r.refusedBy.exit) }
	// A retry through another exit leaves the pin alone. A pinned exit that rests is waited for, because
	// moving the id would only take its load elsewhere.
	if r.session != "" && r.refusedBy == nil {
		if m := b.pickPinned(r, allowed); m != nil {
			return m, r.checkRested(m)
		}
	}
	return b.pickRested(r, allowed)
}

// pickRested returns an allowed upstream that is not resting for r's site.
func (b *balancer) pickRested(r *request, allowed func(*member) bool) (*member, error) {
	rested := func(m *member) bool { return allowed(m) && r.visit.rest(m) == 0 }
	if r.refusedBy != nil { // the site may have banned several exits
		trusted := func(m *member) bool {
			return rested(m) && !r.hasTried(m) && !b.watch.suspects(r.target.Host, m.exit) && b.works(r, m)
		}
		if m := b.choose(r, trusted); m != nil {
			return m, nil
		}
	}
	if m := b.pickUntried(r, rested); m != nil {
		return m, nil
	}
	if m := r.pickAgain(rested); m != nil {
		return m, nil
	}
	if rest := r.shortestRest(allowed); rest > 0 {
		return nil, restingError(rest)
	}
	return nil, noUpstream("the site has banned every matching exit")
}

// checkRested returns a restingError if m is resting for r's site.
func (r *request) checkRested(m *member) error {
	if rest := r.visit.rest(m); rest > 0 {
		return restingError(rest)
	}
	return nil
}

// shortestRest returns the time until an allowed upstream can take r, or 0 if there is none. It is never
// 0 for a rest that has only just ended.
func (r *request) shortestRest(allowed func(*member) bool) (shortest time.Duration) {
	for _, m := range r.group.members {
		if !allowed(m) || r.hasTried(m) {
			continue
		}
		if rest := max(r.visit.rest(m), time.Nanosecond); shortest == 0 || rest < shortest {
			shortest = rest
		}
	}
	return shortest
}

// pickUntried prefers upstreams that work for r's target. Avoided ones come next, and ejected ones
// are the last resort.
func (b *balancer) pickUntried(r *request, allowed func(*member) bool) *member {
	untried := func(m *member) bool { return allowed(m) && !r.hasTried(m) }
	working := func(m *member) bool { return untried(m) && b.works(r, m) }
	if len(r.tried) >= maxAttempts-1 {
		if m := b.pickSafest(r, working); m != nil {
			return m
		}
	}
	for _, usable := range []func(*member) bool{
		working, func(m *member) bool { return untried(m) && !m.isEjected() }, untried,
	} {
		if m := b.choose(r, usable); m != nil {
			return m
		}
	}
	return nil
}

// pickSafest returns the upstream that is most likely to serve a request that has failed twice, or
// nil if nothing sets one apart. The rotation knows only of failures that it has seen, so just after
// many upstreams broke, or in a long list, it could spend every attempt on them.
func (b *balancer) pickSafest(r *request, working func(*member) bool) *member {
	down, isDown := r.downProvider()
	usable := func(m *member) bool { return (!isDown || m.attrs.Provider != down) && working(m) }
	for _, proven := range append(b.health.reachedBy(r.destination), r.group.lastServed) {
		if m := r.group.find(proven); m != nil && usable(m) {
			return m
		}
	}
	if isDown {
		return b.choose(r, usable)
	}
	return nil
}

// pickAgain returns a list entry that r has tried already, or nil. A vendor's endpoint may give the
// next connection another address. That does not help after a 4xx or a refused login.
func (r *request) pickAgain(allowed func(*member) bool) *member {
	if len(r.tried) >= maxAttempts {
		return nil
	}
	refused := func(u *upstream) bool {
		for i, failure := range r.failures {
			if r.tried[i].upstream == u && failure.isRefusal() {
				return true
			}
		}
		return false
	}
	for _, tried := range r.tried {
		if m := r.group.find(tried); m != nil && m.listed && allowed(m) && !refused(m.upstream) {
			return m
		}
	}
	return nil
}

// works reports whether m is neither ejected nor avoided for r's target. A member that does not work
// and is due for a check is added to r.skipped.
func (b *balancer) works(r *request, m *member) bool {
	if _, avoided := b.health.avoidance(r.destination, m.upstream); !avoided && !m.isEjected() {
		return true
	}
	if len(r.skipped) < maxChecks && b.checkDue(r, m) {
		r.skipped = append(r.skipped, m)
	}
	return false
}

func (b *balancer) checkDue(r *request, m *member) bool {
	if m.checking.Load() {
		return false
	}
	if e := m.ejection.Load(); e != nil {
		return awaitsFirstCheck(m, r.group) || !e.unreachable && m.backoffDue()
	}
	t, avoided := b.health.avoidance(r.destination, m.upstream)
	return avoided && t.backoff.due()
}

func (b *balancer) choose(r *request, usable func(*member) bool) *member {
	if r.session != "" {
		return r.group.rendezvous(sessionKeyOf(r.grant, r.session).id, usable)
	}
	return b.pickNext(r.group, r.target.Host, usable)
}

// pickNext returns a usable member of the next exit that has one, or nil.
func (b *balancer) pickNext(g *group, host string, usable func(*member) bool) *member {
	key := cursorKey{g.key, xxhash.Sum64String(host)}
	cursor, ok := b.cursors.Get(key)
	if !ok {
		cursor = new(g.next)
		b.cursors.Add(key, cursor)
		defer func() { g.next = *cursor }()
	}
	for turn := *cursor; turn < *cursor+len(g.exits); turn++ {
		members, round := g.exits[turn%len(g.exits)], turn/len(g.exits)
		for i := range members {
			if m := members[(round+i)%len(members)]; usable(m) {
				*cursor = turn + 1
				return m
			}
		}
	}
	return nil
}

// recordSuccess notes that m served r, and returns the checks to start.
//
// Every ejection gets its first check at once. Of the later checks, which go to the site, a request
// starts only one, so that many avoided exits cannot multiply the rate of a polite crawl.
func (b *balancer) recordSuccess(r *request, m *member) (checks []check) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.group.lastServed = m
	b.recordExit(r, m)
	hasRepeat := false
	for _, other := range slices.Concat(r.skipped, r.tried) {
		if other.upstream == m.upstream || !b.checkDue(r, other) {
			continue
		}
		switch isFirst := awaitsFirstCheck(other, r.group); {
		case isFirst && r.group.recovering():
			other.resetBackoff() // it has grown during the outage, and the upstream may be about to return
		case !isFirst && hasRepeat:
			continue
		case !isFirst:
			hasRepeat = true
		}
		t, _ := b.health.avoidance(r.destination, other.upstream)
		checks = append(checks, check{
			member: other, destination: r.destination, userAgent: r.userAgent, wantData: t.empty, start: b.outageCount(),
		})
	}
	return checks
}

func awaitsFirstCheck(m *member, g *group) bool {
	e := m.ejection.Load()
	return e != nil && !e.checkedSince(g.outage)
}

// downProvider returns the provider that r should now avoid, because all its attempts went there and
// ended in an ejection. Just after the loss of a provider, none of its other proxies is ejected yet.
func (r *request) downProvider() (provider string, ok bool) {
	provider = r.tried[0].attrs.Provider
	return provider, !slices.ContainsFunc(r.tried, func(m *member) bool {
		return m.attrs.Provider != provider || !m.isEjected()
	})
}

func (r *request) hasTried(m *member) bool {
	return slices.ContainsFunc(r.tried, func(tried *member) bool { return tried.upstream == m.upstream })
}
