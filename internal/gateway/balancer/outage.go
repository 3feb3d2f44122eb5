package balancer

import (
	"context"
	"net/netip"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// This file decides whether a request's exits have failed or its site has. Only in the first case does it wait.

const (
	// retrialAfter is how long a failed attempt spares new requests an unreachable upstream. Pings usually notice its
	// return much sooner, but a proxy need not answer them.
	retrialAfter = time.Minute
	// awaitedFor is how long after a call of WatchOutage a group counts as having a request that waits.
	awaitedFor = 2 * upkeepInterval
	// maxOffline is how long after their last success exits can be taken to have lost their network; see NoteOffline.
	maxOffline = 10 * time.Minute
)

// IsRetry reports whether the request has a failure or a refusal to give its client, if it finds no other upstream.
func (sel *Selection) IsRetry() bool { return len(sel.tried) > 0 || sel.RefusedBy != nil }

// WatchOutage returns the failure of an unreachable upstream, if sel has no upstream that is worth an attempt.
// Otherwise it returns nil. While it is called each second, those upstreams are pinged each second, whatever their
// backoff.
func (sel *Selection) WatchOutage() *proxyerr.Error {
	b := sel.balancer
	t := b.inventory.current()
	banned := b.opts.Bans.For(sel.Destination.Host)
	b.mu.Lock()
	defer b.mu.Unlock()
	g, _ := b.group(t, sel)
	if g == nil {
		return nil
	}

	var down *Candidate
	var cause *proxyerr.Error
	for _, m := range g.candidates {
		if banned(m.ExitID) {
			continue
		}
		e := m.ejection.Load()
		if e == nil {
			return nil
		}
		isKnownDown := e.unreachable && e.lastFailed.Within(retrialAfter)
		if !isKnownDown && !sel.hasStartedOver {
			return nil
		}
		if e.unreachable {
			down = m
			cause = e.failure.Load()
		}
	}
	if cause == nil {
		return nil
	}

	g.awaitedAt = time.Now()
	// An attempt would do the following too. It lets sticky ids keep their exits, however long the outage lasts.
	if g.allEjected() {
		g.recordOutage(outageCount(b.outages.Add(1)))
	}
	if sel.Session != "" {
		sel.group = g
		b.sessions.use(sessionKeyOf(sel.Grant, sel.Session)).pinOf(sel).reconsider(g)
	}

	named := *cause
	named.NextHop = down.Name
	return &named
}

// awaitedGroups returns the keys of the groups for whose upstreams a request waits.
func (b *Balancer) awaitedGroups() (keys []groupKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.groups.Values() {
		if time.Since(g.awaitedAt) <= awaitedFor {
			keys = append(keys, g.key)
		}
	}
	return keys
}

// Absent returns the proxies of the fleet that sel cannot use now, but may soon without their owner's help: those that
// are starting, unhealthy or being replaced. It may be called at any time.
func (sel *Selection) Absent() (absent []*v1.Proxy) {
	b := sel.balancer
	wanted, refusal := sel.Wanted()
	if refusal != nil {
		return nil
	}
	banned := b.opts.Bans.For(sel.Destination.Host)
	for _, p := range b.inventory.current().absent {
		e, _ := v1.EndpointOf(*p)
		isSelected := wanted.Matches(attributesOf(e)) && sel.Grant.Sees(e.Namespace, e.Labels)
		if isSelected && !banned(exitIDOf(e)) && b.budgetRefusal(e.Provider) == nil {
			absent = append(absent, p)
		}
	}
	return absent
}

func isAbsent(p *v1.Proxy) bool {
	e, isReachable := v1.ReachableOf(*p)
	if isReachable {
		return !e.Healthy
	}
	return isOnItsWay(p)
}

func isOnItsWay(p *v1.Proxy) bool {
	return !p.Status.Held && p.Status.Phase != v1.PhaseBlocked && p.Status.Phase != v1.PhaseDeleting
}

// WatchUnhealthy asks for the pings of WatchOutage for a request that has no upstream at all; see pingUnhealthy.
func (sel *Selection) WatchUnhealthy() {
	b := sel.balancer
	t := b.inventory.current()
	wanted, refusal := sel.Wanted()
	if refusal != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.groupFor(t, wanted, sel.Grant).awaitedAt = time.Now()
}

// ExitsFailed reports whether the request's attempts have failed for want of a working exit, and say nothing about its
// site. One working exit that has failed it is enough to blame the site, so a dead host stays cheap.
//
// An exit that only refuses its login does not make an outage. It is up, and will give the same answer later.
func (sel *Selection) ExitsFailed(ctx context.Context) bool {
	if sel.RefusedBy != nil {
		return false
	}
	t := sel.balancer.inventory.current()
	anyIsDown := false
	for i, m := range sel.tried {
		failure := sel.failures[i]
		// A proxy that stops hangs up, but so do some that cannot reach a site, and a site inside a tunnel.
		hasHungUp := failure.Kind == proxyerr.KindTerminated
		if hasHungUp && !m.IsEjected() {
			sel.balancer.ejectIfUnreachable(ctx, m)
		}
		e := m.ejection.Load()
		switch {
		case isUnreachable(failure), e != nil && e.unreachable, t.find(m) == nil, slices.Contains(sel.offline, m):
			anyIsDown = true
		case e == nil:
			return false
		}
	}
	return anyIsDown
}

// NoteOffline follows Failed. It reports whether m, which answers, seems to have lost its own network, as exits on the
// gateway's machine do when that is offline.
//
// Such an exit finds no name or no route. It says the same of a dead host, so it must have said so, since the group's
// last success, of a host that was reached before. A success between the request's first failure and this attempt
// shows that the network is there. A later one does not, because the network may have just returned.
func (sel *Selection) NoteOffline(m *Candidate, failure *proxyerr.Error) (seemsOffline bool) {
	isDisproved := sel.servedBeforeAttempt.After(sel.firstFailedAt)
	isRecent := time.Since(sel.servedBeforeAttempt) < maxOffline
	if !mayBeOffline(m.Addr, failure) || isDisproved || !isRecent {
		return false
	}

	b := sel.balancer
	wasReached := b.health.hasReachedHost(sel.Destination)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !wasReached && !sel.group.seemsOffline {
		return false
	}
	sel.group.seemsOffline = true
	sel.offline = append(sel.offline, m)
	return true
}

// mayBeOffline reports whether the exit at a host and port could fail in this way because it has lost its network.
func mayBeOffline(exitAddr string, failure *proxyerr.Error) bool {
	if !failure.LacksNetwork {
		return failure.Unreached.MayMeanOffline()
	}
	// An exit that has answered from a public address has a route to the internet, so it lacks only IPv6.
	address, err := netip.ParseAddrPort(exitAddr)
	isPublic := err == nil && address.Addr().IsGlobalUnicast() && !address.Addr().IsPrivate()
	return !isPublic
}

// StartOver forgets the request's attempts, so that it can wait for an exit and then try any. only replaces Query.Only.
func (sel *Selection) StartOver(only func(exitID string) bool) {
	sel.balancer.mu.Lock()
	defer sel.balancer.mu.Unlock()
	sel.Only = only
	sel.attempts = &attempts{hasStartedOver: true, firstFailedAt: sel.firstFailedAt}
}

// HasStartedOver reports whether StartOver has been called.
func (sel *Selection) HasStartedOver() bool { return sel.hasStartedOver }

func isAwaited(m *Candidate, awaited []groupKey) bool {
	return slices.ContainsFunc(awaited, func(key groupKey) bool { return key.matches(m) })
}
