package admission

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// The connection limits assume that a connection carries one request at a time, with one set of buffers and one
// connection to an exit. An HTTP/2 connection carries up to a hundred, so the same limits apply to the requests
// under way. An extra stream is a request on a connection that already has one under way. It waits until its token
// and the gateway are below the limits.
//
// A connection's only request never waits here. So every connection makes progress, and one token's streams cannot
// shut out another's connections. The price is that new connections can take the total above a limit for a
// while, by as many as there are extra streams. To keep that within the gateway's memory, those may take only
// a quarter of its limit.

// minExtraStreams keeps HTTP/2 concurrent in a very small gateway.
const minExtraStreams = 16

// minQueue lets one connection queue all its streams, however low the limits are.
const minQueue = 100

var errTooManyStreams = proxyerr.TooManyRequests("the token has too many HTTP/2 requests under way; " +
	"send fewer at a time, or raise gateway.maxConnectionsPerToken and gateway.maxConnections")

// awaitPlace makes t one of the requests under way.
func (c *Controller) awaitPlace(ctx context.Context, t *Ticket) error {
	started, err := c.startOrQueue(t)
	if started == nil {
		return err
	}
	timeout := time.NewTimer(c.limits().SiteWait)
	defer timeout.Stop()
	select {
	case <-started:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		return errTooManyStreams
	}
}

// startOrQueue returns a channel if t has to wait.
func (c *Controller) startOrQueue(t *Ticket) (started <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := t.slot.account
	switch {
	case len(t.slot.running) == 0, c.hasRoom(a):
		c.start(t)
	case len(a.queue) >= max(c.limits().MaxConnections, minQueue): // a waiting request holds memory too
		return nil, errTooManyStreams
	default:
		t.started = make(chan struct{})
		a.queue = append(a.queue, t)
		c.queued++
	}
	return t.started, nil
}

// hasRoom reports whether a token may start an extra stream. Like the methods below, it needs the lock.
func (c *Controller) hasRoom(a *account) bool {
	maxExtraStreams := max(c.limits().MaxConnections/4, minExtraStreams)
	return c.extraStreams < maxExtraStreams && c.running < c.limits().MaxConnections && c.belowTokenLimit(a.running)
}

func (c *Controller) start(t *Ticket) {
	c.count(t, 1)
	t.slot.running = append(t.slot.running, t)
}

// count changes the totals by 1 for a request that starts, or by -1 for one that ends. t must not be in
// t.slot.running during the call, because any request in that list makes t an extra stream.
func (c *Controller) count(t *Ticket, change int) {
	a := t.slot.account
	c.running += change
	a.running += change
	if t.request.Tunnel {
		a.tunnels += change
	}
	if len(t.slot.running) > 0 {
		c.extraStreams += change
		a.extraStreams += change
	}
}

// leave takes t out of the queue, or passes on its place.
func (c *Controller) leave(t *Ticket) {
	s := t.slot
	i := slices.Index(s.running, t)
	if i < 0 {
		c.dequeue(t)
		return
	}
	s.running = slices.Delete(s.running, i, i+1)
	c.count(t, -1)
	for next := c.nextQueued(s); next != nil; next = c.nextQueued(s) {
		c.dequeue(next)
		c.start(next)
		close(next.started)
	}
}

// nextQueued returns the queued request to start after a request on the connection of freed has ended, or nil.
//
// If that connection now has no request under way, its oldest queued one starts whatever the limits. Otherwise the
// place goes to the token that has room and the fewest requests under way.
func (c *Controller) nextQueued(freed *slot) *Ticket {
	if c.queued == 0 {
		return nil
	}
	if len(freed.running) == 0 {
		for _, t := range freed.account.queue {
			if t.slot == freed {
				return t
			}
		}
	}
	var next *Ticket
	for _, a := range c.accounts {
		if len(a.queue) == 0 || !c.hasRoom(a) {
			continue
		}
		if next == nil || a.running < next.slot.account.running {
			next = a.queue[0]
		}
	}
	return next
}

func (c *Controller) dequeue(t *Ticket) {
	a := t.slot.account
	if i := slices.Index(a.queue, t); i >= 0 {
		a.queue = slices.Delete(a.queue, i, i+1)
		c.queued--
	}
}
