package admission

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

const (
	// slotWait is how long a request waits at its token's limit. A client that closes one connection
	// and opens the next must not be refused because the gateway sees the two in the other order.
	slotWait = 250 * time.Millisecond
	// idleSlotWait replaces slotWait while the token has an idle connection, which will be closed soon.
	idleSlotWait = clientconn.MinIdleTime + slotWait
	// abandonedAfter is how long the site must be silent before a client's FIN counts as giving up.
	abandonedAfter = 100 * time.Millisecond
	// reclaimInterval spaces out the searches for room, which make a system call per connection.
	reclaimInterval = 25 * time.Millisecond
)

var errTokenLimit = proxyerr.TooManyRequests(
	"the token has too many connections; close some, or raise gateway.maxConnectionsPerToken")

// slot is a connection's place in the limit of its token. A connection takes one with its first request, and
// keeps it until it closes or sends another token.
type slot struct {
	account *account
	conn    *clientconn.Conn
	grant   *access.Grant // follows edits of the token
	granted chan struct{} // closed when a waiting slot is counted; nil if it never waited
	running []*Ticket     // the connection's requests under way
	// intercepted is set if the connection is an intercepted tunnel, which has no ticket while it is idle.
	intercepted *hosts
	stay        balancer.Stay
}

// take makes s the slot of t.
func (s *slot) take(t *Ticket) {
	t.slot = s
	if t.request.InterceptedHost == "" {
		return
	}
	if s.intercepted == nil {
		s.intercepted = new(hosts)
	}
	*s.intercepted = t.hosts()
}

func (s *slot) cancelRequests() {
	for _, t := range s.running {
		t.Cancel()
	}
}

// ConnClosed frees the slot of a connection, if it has one.
func (c *Controller) ConnClosed(conn *clientconn.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.slots[conn]; s != nil {
		c.freeSlot(s)
		delete(c.slots, conn)
	}
}

// Stay returns the Stay of the admitted request's connection.
func (t *Ticket) Stay() *balancer.Stay { return &t.slot.stay }

// SlotWanted reports whether another connection is waiting for a slot of the admitted request's token.
func (t *Ticket) SlotWanted() bool {
	t.controller.mu.Lock()
	defer t.controller.mu.Unlock()
	return len(t.slot.account.waiting) > 0
}

// acquireSlot registers t, and gives its connection a slot of its token.
func (c *Controller) acquireSlot(ctx context.Context, t *Ticket) error {
	s, waiting := c.enqueue(t)
	if s == nil {
		return proxyerr.ErrCanceled
	}
	if !waiting {
		return nil
	}
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	for start := time.Now(); c.keepWaiting(s, time.Since(start)); {
		select {
		case <-s.granted:
			return nil
		case <-ctx.Done():
			return ctx.Err() // the connection is closed, which frees s
		case <-ticker.C:
		}
	}
	return errTokenLimit
}

// enqueue returns nil if t's connection has closed. HTTP/2 can start a handler after that, and nothing would free
// its slot.
func (c *Controller) enqueue(t *Ticket) (s *slot, waiting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.conn.IsClosed() {
		return nil, false
	}

	grant := t.request.Grant
	c.tickets[t] = grant
	a := c.accounts[grant.Name]
	if a == nil {
		a = &account{counted: map[*slot]struct{}{}}
		c.accounts[grant.Name] = a
	}

	if old := c.slots[t.conn]; old != nil {
		if _, held := a.counted[old]; held {
			old.grant = grant
			old.take(t)
			return old, false
		}
		c.freeSlot(old)
	}

	s = &slot{account: a, conn: t.conn, grant: grant}
	c.slots[t.conn] = s
	s.take(t)
	if c.belowTokenLimit(len(a.counted)) {
		a.counted[s] = struct{}{}
		return s, false
	}

	s.granted = make(chan struct{})
	a.waiting = append(a.waiting, s)
	return s, true
}

func (c *Controller) belowTokenLimit(n int) bool {
	return c.limits().MaxConnectionsPerToken == 0 || n < c.limits().MaxConnectionsPerToken
}

// keepWaiting looks for room, and takes s out of the queue if it has waited long enough.
func (c *Controller) keepWaiting(s *slot, waited time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(s.account.reclaimedAt) >= reclaimInterval {
		c.reclaim(s.account)
	}
	_, granted := s.account.counted[s]
	limit := slotWait
	if s.account.hasIdle {
		limit = idleSlotWait
	}
	if granted || waited < limit {
		return true
	}
	c.freeSlot(s)
	return false
}

// reclaim passes the slots of abandoned and idle connections to the token's waiting requests.
func (c *Controller) reclaim(a *account) {
	a.reclaimedAt = time.Now()
	type idleSlot struct {
		*slot
		since time.Time
	}
	var idle []idleSlot
	for s := range a.counted {
		if since := s.conn.IdleSince(); !since.IsZero() {
			idle = append(idle, idleSlot{s, since})
		} else if len(a.waiting) > 0 && s.looksAbandoned() {
			c.abandon(s)
		}
	}
	slices.SortFunc(idle, func(a, b idleSlot) int { return a.since.Compare(b.since) })
	for _, s := range idle {
		if len(a.waiting) == 0 {
			break
		}
		if closing := s.conn.CloseIfIdle(clientconn.MinIdleTime); closing {
			c.freeSlot(s.slot)
		}
	}
	a.hasIdle = len(idle) > 0
}

func (s *slot) looksAbandoned() bool { return s.conn.ClosedAndSilent(abandonedAfter) }

// abandon stops counting s. Until the site sends something, a client that has left looks like one that
// has half-closed and awaits its response, so the connection stays open. To keep the token bounded,
// it may have only as many of those as its limit, and one more cuts the oldest that is still silent.
func (c *Controller) abandon(s *slot) {
	a := s.account
	if len(a.abandoned) >= c.limits().MaxConnectionsPerToken {
		i := slices.IndexFunc(a.abandoned, (*slot).looksAbandoned)
		if i < 0 {
			return
		}
		a.abandoned[i].cancelRequests()
		c.freeSlot(a.abandoned[i])
	}
	c.freeSlot(s)
	a.abandoned = append(a.abandoned, s)
}

// freeSlot forgets s, and passes its place to the request that has waited longest. It is idempotent.
func (c *Controller) freeSlot(s *slot) {
	a := s.account
	if _, counted := a.counted[s]; !counted {
		same := func(other *slot) bool { return other == s }
		a.abandoned = slices.DeleteFunc(a.abandoned, same)
		a.waiting = slices.DeleteFunc(a.waiting, same)
		return
	}
	delete(a.counted, s)
	if len(a.waiting) > 0 {
		next := a.waiting[0]
		a.waiting = slices.Delete(a.waiting, 0, 1)
		a.counted[next] = struct{}{}
		close(next.granted)
	}
}
