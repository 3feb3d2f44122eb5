package balancer

import (
	"slices"
	"time"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// maxGroups bounds the cached selections, whose keys clients choose.
const maxGroups = 256

// cursorKey gives each host its own rotation. With a shared one, a client that alternates between
// two hosts would show each of them half of the exits.
type cursorKey struct {
	group unique.Handle[groupKey] // a selector is too large to copy for each host
	host  uint64
}

func (b *Balancer) outageCount() outageCount { return outageCount(b.outages.Load()) }

// pick returns an upstream for sel's next attempt, which its target has not banned.
func (b *Balancer) pick(t *table, sel *Selection) (*Candidate, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g, err := b.group(t, sel)
	if err != nil {
		return nil, err
	}
	sel.group = g
	sel.evidenceBeforeAttempt = g.network.evidence
	sel.seemedOfflineBeforeAttempt = g.network.seemsOffline
	if g.allEjected() {
		g.recordOutage(outageCount(b.outages.Add(1)))
	}
	banned := b.opts.Bans.For(sel.Destination.Host)
	allowed := func(m *Candidate) bool { return !banned(m.ExitID) && !sel.excludes(m) }
	// A retry through another exit leaves the pin alone. A pinned exit that rests is waited for, because
	// moving the id would only take its load elsewhere.
	if sel.Session != "" && sel.DeniedExit == nil {
		if m := b.pickPinned(sel, allowed); m != nil && sel.permits(m) {
			return m, sel.checkRested(m)
		}
	}
	permitted := func(m *Candidate) bool { return sel.permits(m) && allowed(m) }
	if sel.Stay != nil && sel.Session == "" && sel.DeniedExit == nil {
		return b.pickStaying(sel, permitted)
	}
	return b.pickRested(sel, permitted)
}

// pickRested returns an allowed upstream that is not resting for sel's site.
func (b *Balancer) pickRested(sel *Selection, allowed func(*Candidate) bool) (*Candidate, error) {
	rested := func(m *Candidate) bool { return allowed(m) && sel.Rest(m.ExitID) == 0 }
	if sel.DeniedExit != nil { // the site may have banned several exits
		trusted := func(m *Candidate) bool {
			return rested(m) && !sel.hasTried(m) && !sel.Suspected(m.ExitID) && b.works(sel, m)
		}
		if m := b.choose(sel, trusted); m != nil {
			return m, nil
		}
	}
	if m := b.pickUntried(sel, rested); m != nil {
		return m, nil
	}
	if m := sel.pickAgain(rested); m != nil {
		return m, nil
	}
	if rest := sel.shortestRest(allowed); rest > 0 {
		return nil, RestingError(rest)
	}
	return nil, ErrAllBanned
}

// checkRested returns a RestingError if m is resting for sel's site.
func (sel *Selection) checkRested(m *Candidate) error {
	if rest := sel.Rest(m.ExitID); rest > 0 {
		return RestingError(rest)
	}
	return nil
}

// shortestRest returns the time until an allowed upstream can take sel, or 0 if there is none. It is never
// 0 for a rest that has only just ended.
func (sel *Selection) shortestRest(allowed func(*Candidate) bool) (shortest time.Duration) {
	for _, m := range sel.group.candidates {
		if !allowed(m) || sel.hasTried(m) {
			continue
		}
		if rest := max(sel.Rest(m.ExitID), time.Nanosecond); shortest == 0 || rest < shortest {
			shortest = rest
		}
	}
	return shortest
}

// pickUntried prefers upstreams that work for sel's target. Avoided ones come next, and ejected ones
// are the last resort.
func (b *Balancer) pickUntried(sel *Selection, allowed func(*Candidate) bool) *Candidate {
	untried := func(m *Candidate) bool { return allowed(m) && !sel.hasTried(m) }
	working := func(m *Candidate) bool { return untried(m) && b.works(sel, m) }
	if len(sel.tried) >= maxAttempts-1 {
		if m := b.pickSafest(sel, working); m != nil {
			return m
		}
	}
	if sel.Prefer != nil {
		if m := b.choose(sel, func(m *Candidate) bool { return sel.Prefer(m.ExitID) && working(m) }); m != nil {
			return m
		}
	}
	if sel.moving { // or a rotation would move the id again at its next step
		if m := b.choose(sel, func(m *Candidate) bool { return !m.retiresEarly && working(m) }); m != nil {
			return m
		}
	}
	for _, usable := range []func(*Candidate) bool{
		working, func(m *Candidate) bool { return untried(m) && !m.IsEjected() }, untried,
	} {
		if m := b.choose(sel, usable); m != nil {
			return m
		}
	}
	return nil
}

// pickSafest returns the upstream that is most likely to serve a request that has failed twice, or
// nil if nothing sets one apart. The rotation knows only of failures that it has seen, so just after
// many upstreams broke, or in a long list, it could spend every attempt on them.
func (b *Balancer) pickSafest(sel *Selection, working func(*Candidate) bool) *Candidate {
	down, isDown := sel.downProvider()
	usable := func(m *Candidate) bool { return (!isDown || m.Attrs.Provider != down) && working(m) }
	for _, proven := range append(b.health.reachedBy(sel.Destination), sel.group.lastServed) {
		if m := sel.group.find(proven); m != nil && usable(m) {
			return m
		}
	}
	if isDown {
		return b.choose(sel, usable)
	}
	return nil
}

// pickAgain returns a list entry that sel has tried already, or nil. A vendor's endpoint may give the
// next connection another address. That does not help after a 4xx or a refused login.
func (sel *Selection) pickAgain(allowed func(*Candidate) bool) *Candidate {
	if len(sel.tried) >= maxAttempts {
		return nil
	}
	refused := func(u *upstream.Proxy) bool {
		for i, failure := range sel.failures {
			if sel.tried[i].Proxy == u && failure.IsRefusal() {
				return true
			}
		}
		return false
	}
	for _, tried := range sel.tried {
		if m := sel.group.find(tried); m != nil && m.Listed && allowed(m) && !refused(m.Proxy) {
			return m
		}
	}
	return nil
}

// forbidsPort reports whether m's rules are known to forbid the port of sel's target. That is no fault, and needs no
// check: m is tried again once it has forgotten the finding.
func (sel *Selection) forbidsPort(m *Candidate) bool {
	return m.ForbidsPort(sel.Destination.Port, sel.Destination.Plain)
}

// works reports whether m allows the port of sel's target, and is neither ejected nor avoided for that target. An
// ejected or avoided candidate that is due for a check is added to sel.skipped.
func (b *Balancer) works(sel *Selection, m *Candidate) bool {
	if sel.forbidsPort(m) {
		return false
	}
	if _, avoided := b.health.avoidance(sel.Destination, m.Proxy); !avoided && !m.IsEjected() {
		return true
	}
	if len(sel.skipped) < maxChecks && b.checkDue(sel, m) {
		sel.skipped = append(sel.skipped, m)
	}
	return false
}

func (b *Balancer) checkDue(sel *Selection, m *Candidate) bool {
	if m.checking.Load() {
		return false
	}
	if e := m.ejection.Load(); e != nil {
		siteCheckDue := !e.unreachable && m.backoffDue()
		return awaitsFirstCheck(m, sel.group) || siteCheckDue
	}
	t, avoided := b.health.avoidance(sel.Destination, m.Proxy)
	return avoided && t.backoff.due()
}

func (b *Balancer) choose(sel *Selection, usable func(*Candidate) bool) *Candidate {
	if sel.Session != "" {
		return sel.group.rendezvous(sessionKeyOf(sel.Grant, sel.Session).id, usable)
	}
	return b.pickNext(sel.group, sel.Destination.Host, usable)
}

// pickNext returns a usable candidate of the next exit that has one, or nil.
func (b *Balancer) pickNext(g *group, host string, usable func(*Candidate) bool) *Candidate {
	key := cursorKey{g.handle, xxhash.Sum64String(host)}
	cursor, ok := b.cursors.Get(key)
	if !ok {
		cursor = new(g.next)
		b.cursors.Add(key, cursor)
		defer func() { g.next = *cursor }()
	}
	for turn := *cursor; turn < *cursor+len(g.exits); turn++ {
		candidates := g.exits[turn%len(g.exits)]
		round := turn / len(g.exits)
		for i := range candidates {
			if m := candidates[(round+i)%len(candidates)]; usable(m) {
				*cursor = turn + 1
				return m
			}
		}
	}
	return nil
}

// recordSuccess notes that m served sel, and returns the checks to start.
//
// Every ejection gets its first check at once. Of the later checks, which go to the site, a request
// starts only one, so that many avoided exits cannot multiply the rate of a polite crawl.
func (b *Balancer) recordSuccess(sel *Selection, m *Candidate) (checks []SiteCheck) {
	b.mu.Lock()
	defer b.mu.Unlock()
	sel.group.lastServed = m
	sel.group.servedAt = time.Now()
	sel.group.network.recordServed(sel.Destination, sel.UserAgent)
	b.doubts.Remove(doubtKeyOf(sel.group, sel.Destination))
	b.recordExit(sel, m)
	hasRepeat := false
	for _, other := range slices.Concat(sel.skipped, sel.tried) {
		if other.Proxy == m.Proxy || !b.checkDue(sel, other) {
			continue
		}
		switch isFirst := awaitsFirstCheck(other, sel.group); {
		case isFirst && sel.group.recovering():
			other.resetBackoff() // it has grown during the outage, and the upstream may be about to return
		case !isFirst && hasRepeat:
			continue
		case !isFirst:
			hasRepeat = true
		}
		t, _ := b.health.avoidance(sel.Destination, other.Proxy)
		checks = append(checks, SiteCheck{
			Candidate: other, Destination: sel.Destination, UserAgent: sel.UserAgent, WantData: t.empty, start: b.outageCount(),
		})
	}
	return checks
}

func awaitsFirstCheck(m *Candidate, g *group) bool {
	e := m.ejection.Load()
	return e != nil && !e.checkedSince(g.outage)
}

// downProvider returns the provider that sel should now avoid, because all its attempts went there and
// ended in an ejection. Just after the loss of a provider, none of its other proxies is ejected yet.
func (sel *Selection) downProvider() (provider string, ok bool) {
	provider = sel.tried[0].Attrs.Provider
	return provider, !slices.ContainsFunc(sel.tried, func(m *Candidate) bool {
		return m.Attrs.Provider != provider || !m.IsEjected()
	})
}

func (sel *Selection) hasTried(m *Candidate) bool {
	return slices.ContainsFunc(sel.tried, func(tried *Candidate) bool { return tried.Proxy == m.Proxy })
}

// RestingError means that the exits which a request may use are all resting, the first for so long.
type RestingError time.Duration

func (RestingError) Error() string { return "every matching exit is resting" }
