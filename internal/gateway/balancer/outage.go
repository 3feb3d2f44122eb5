package balancer

import (
	"context"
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
)

// IsRetry reports whether the request has a failure or a denial to give its client, if it finds no other upstream.
func (sel *Selection) IsRetry() bool { return len(sel.tried) > 0 || sel.DeniedExit != nil }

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
	if sel.DeniedExit != nil {
		return false
	}
	for i, m := range sel.tried {
		// A proxy that stops hangs up, but so do some that cannot reach a site, and a site inside a tunnel.
		hasHungUp := sel.failures[i].Kind == proxyerr.KindTerminated
		if hasHungUp && !m.IsEjected() {
			sel.balancer.ejectIfUnreachable(ctx, m)
		}
		if !sel.wasDown(i) && !m.IsEjected() {
			return false
		}
	}
	return sel.triedOnlyExitsThatAreDown()
}

// triedOnlyExitsThatAreDown is ExitsFailed without its pings.
func (sel *Selection) triedOnlyExitsThatAreDown() bool {
	anyIsDown := false
	for i, m := range sel.tried {
		if sel.wasDown(i) {
			anyIsDown = true
		} else if !m.IsEjected() {
			return false
		}
	}
	return anyIsDown
}

// wasDown reports whether the exit of the request's i-th failed attempt is unreachable, is gone or may be offline.
func (sel *Selection) wasDown(i int) bool {
	m := sel.tried[i]
	e := m.ejection.Load()
	isEjectedAsUnreachable := e != nil && e.unreachable
	isGone := sel.balancer.inventory.current().find(m) == nil
	return isUnreachable(sel.failures[i]) || isEjectedAsUnreachable || isGone || slices.Contains(sel.offline, m)
}

// StartOver forgets the request's attempts, so that it can wait for an exit and then try any. only replaces Query.Only.
func (sel *Selection) StartOver(only func(exitID string) bool) {
	sel.balancer.mu.Lock()
	defer sel.balancer.mu.Unlock()
	sel.Only = only
	sel.attempts = &attempts{hasStartedOver: true}
}

// HasStartedOver reports whether StartOver has been called.
func (sel *Selection) HasStartedOver() bool { return sel.hasStartedOver }

func isAwaited(m *Candidate, awaited []groupKey) bool {
	return slices.ContainsFunc(awaited, func(key groupKey) bool { return key.matches(m) })
}
