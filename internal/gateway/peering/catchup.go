package peering

import (
	"errors"
	"time"
)

// This file keeps a gateway that has just started from sending requests before it has heard which sites are paused or
// slowed. That usually takes a fraction of a second, in which the others notice it.

const (
	// holdTurnsFor bounds the wait of the first requests, because a gateway that does not list this one never answers.
	holdTurnsFor = 3 * time.Second
	// unreadyFor bounds the wait of a load balancer, which costs no request. The others accept a new Pod only once a
	// cluster's DNS has it, and that may cache the old addresses for 30 seconds.
	unreadyFor = 35 * time.Second
)

// IsReady reports whether this gateway has heard what the others know, or has waited long enough for that.
func (g *Group) IsReady() bool {
	return g == nil || g.hasCaughtUp.Load() || time.Since(g.madeAt) >= unreadyFor
}

// noteProgress ends the wait once no listed gateway can be expected to tell more.
func (g *Group) noteProgress() {
	if g.hasCaughtUp.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.links {
		if g.expectsNewsFrom(l) {
			return
		}
	}
	g.hasCaughtUp.Store(true)
	g.releaseTurns()
}

// expectsNewsFrom needs the lock. A gateway that is down is not waited for.
func (g *Group) expectsNewsFrom(l *link) bool {
	if !l.isMember {
		return errors.Is(l.err, errNotListed) // it has not noticed this gateway yet
	}
	c := g.contacts[l.id]
	return c != nil && !c.paces.isUpToDate
}
