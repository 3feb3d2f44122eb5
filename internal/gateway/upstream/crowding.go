package upstream

import (
	"net"
	"time"
)

// This file makes spares give way at a proxy that limits its connections.
//
// The gateway is not told that limit, and a crawler that keeps within it must not lose requests to spares. A full proxy
// refuses a connection, answers it with an error, or leaves it unanswered. At any of these signs its spares are closed,
// and it gets none for crowdedTime. The sign may have another cause, but then only some round trips are lost.

const (
	crowdedTime = 5 * time.Minute
	// makeRoomTime lets a proxy notice that the spares have closed, before it is asked again.
	makeRoomTime = 100 * time.Millisecond
)

// limitScope returns what u's limit on connections may apply to. A vendor often has one limit for many ports.
func (u *Proxy) limitScope() string {
	if !u.Listed {
		return u.Addr
	}
	host, _, _ := net.SplitHostPort(u.Addr)
	return host
}

// giveWay closes the spares of every token that may keep a connection from u. Without any, it does nothing.
func (p *spares) giveWay(u *Proxy) {
	scope := u.limitScope()
	p.drop(func(s *spare) bool {
		isInTheWay := s.via.limitScope() == scope
		if isInTheWay {
			p.crowdedAt.Add(scope, time.Now()) // under drop's lock, so that no other spare starts in between
		}
		return isInTheWay
	})
}

// gaveWaySince reports whether spares at u have given way at or after a time.
func (p *spares) gaveWaySince(u *Proxy, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isCrowdedSince(u, since)
}

// isCrowdedSince needs the lock.
func (p *spares) isCrowdedSince(u *Proxy, since time.Time) bool {
	at, found := p.crowdedAt.Peek(u.limitScope())
	return found && !at.Before(since)
}

// startStallTimer makes the spares at u give way unless the timer is stopped in time. A dial and a ping may each take
// half of the attempt's timeout. The timer fires halfway through that, so that they can still succeed once u has room.
func (d *Dialer) startStallTimer(u *Proxy) *time.Timer {
	return time.AfterFunc(d.timeout()/4, func() { d.onStall(u) })
}
