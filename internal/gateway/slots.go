package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

const (
	// slotWait is how long a request waits at its token's limit. A client that closes one connection
	// and opens the next must not be refused because the gateway sees the two in the other order.
	slotWait = 250 * time.Millisecond
	// minIdleTime is how long a keep-alive connection must be unused before it is closed to make room.
	// One that was used more recently is likely to have its next request on the way.
	minIdleTime = 500 * time.Millisecond
	// idleSlotWait replaces slotWait while the token has an idle connection, which will be closed soon.
	idleSlotWait = minIdleTime + slotWait
	// abandonedAfter is how long the site must be silent before a client's FIN counts as giving up.
	abandonedAfter = 100 * time.Millisecond
	// reclaimInterval spaces out the searches for room, which make a system call per connection.
	reclaimInterval = 25 * time.Millisecond
)

var errTokenLimit = proxyerr.TooManyRequests(
	"the token has too many connections; close some, or raise gateway.maxConnectionsPerToken")

// slotTable limits the connections of each token. A connection takes a slot with its first request,
// and keeps it until it closes or sends another token.
type slotTable struct {
	limit int // per token; 0 is unlimited

	mu     sync.Mutex // guards all tokenSlots and slots
	tokens map[string]*tokenSlots
	byConn map[*clientconn.Conn]*slot
}

// tokenSlots is what one token holds.
type tokenSlots struct {
	counted     map[*slot]struct{}
	abandoned   []*slot // no longer counted; oldest first
	waiting     []*slot // oldest first
	reclaimedAt time.Time
	hasIdle     bool // as of reclaimedAt
}

type slot struct {
	table   *slotTable
	token   *tokenSlots
	conn    *clientconn.Conn
	grant   *access.Grant // follows edits of the token
	latest  *canceler     // of the connection's latest request
	granted chan struct{} // closed when a waiting slot is counted; nil if it never waited
}

// acquire gives r's connection a slot of r's token.
func (t *slotTable) acquire(ctx context.Context, r *request) error {
	s, waiting := t.enqueue(r)
	if !waiting {
		return nil
	}
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	for start := time.Now(); t.keepWaiting(s, time.Since(start)); {
		select {
		case <-s.granted:
			return nil
		case <-ctx.Done():
			s.release()
			return ctx.Err()
		case <-ticker.C:
		}
	}
	return errTokenLimit
}

func (t *slotTable) enqueue(r *request) (s *slot, waiting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	token := t.tokens[r.grant.Name]
	if token == nil {
		token = &tokenSlots{counted: map[*slot]struct{}{}}
		t.tokens[r.grant.Name] = token
	}
	if s = t.byConn[r.client]; s != nil {
		if _, held := token.counted[s]; held {
			s.grant, s.latest = r.grant, r.canceler
			return s, false
		}
		t.remove(s)
	}
	s = &slot{table: t, token: token, conn: r.client, grant: r.grant, latest: r.canceler}
	t.byConn[r.client] = s
	if t.limit == 0 || len(token.counted) < t.limit {
		token.counted[s] = struct{}{}
		return s, false
	}
	s.granted = make(chan struct{})
	token.waiting = append(token.waiting, s)
	return s, true
}

// keepWaiting looks for room, and takes s out of the queue if it has waited long enough.
func (t *slotTable) keepWaiting(s *slot, waited time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(s.token.reclaimedAt) >= reclaimInterval {
		t.reclaim(s.token)
	}
	_, granted := s.token.counted[s]
	if granted || waited < slotWait || s.token.hasIdle && waited < idleSlotWait {
		return true
	}
	t.remove(s)
	return false
}

// reclaim passes the slots of abandoned and idle connections to the token's waiting requests.
func (t *slotTable) reclaim(token *tokenSlots) {
	token.reclaimedAt = time.Now()
	type idleSlot struct {
		*slot
		since time.Time
	}
	var idle []idleSlot
	for s := range token.counted {
		if since := s.conn.IdleSince(); !since.IsZero() {
			idle = append(idle, idleSlot{s, since})
		} else if len(token.waiting) > 0 && s.looksAbandoned() {
			t.abandon(s)
		}
	}
	slices.SortFunc(idle, func(a, b idleSlot) int { return a.since.Compare(b.since) })
	for _, s := range idle {
		if len(token.waiting) > 0 && s.conn.CloseIfIdle(minIdleTime) {
			t.remove(s.slot)
		}
	}
	token.hasIdle = len(idle) > 0
}

func (s *slot) looksAbandoned() bool { return s.conn.ClosedAndSilent(abandonedAfter) }

// abandon stops counting s. Until the site sends something, a client that has left looks like one that
// has half-closed and awaits its response, so the connection stays open. To keep the token bounded,
// it may have only as many of those as its limit, and one more cuts the oldest that is still silent.
func (t *slotTable) abandon(s *slot) {
	token := s.token
	if len(token.abandoned) >= t.limit {
		i := slices.IndexFunc(token.abandoned, (*slot).looksAbandoned)
		if i < 0 {
			return
		}
		token.abandoned[i].latest.cancel()
		t.remove(token.abandoned[i])
	}
	t.remove(s)
	token.abandoned = append(token.abandoned, s)
}

// remove forgets s, and passes its place to the request that has waited longest. It is idempotent.
func (t *slotTable) remove(s *slot) {
	token := s.token
	if _, counted := token.counted[s]; !counted {
		same := func(other *slot) bool { return other == s }
		token.abandoned, token.waiting = slices.DeleteFunc(token.abandoned, same), slices.DeleteFunc(token.waiting, same)
		return
	}
	delete(token.counted, s)
	if len(token.waiting) > 0 {
		next := token.waiting[0]
		token.waiting = slices.Delete(token.waiting, 0, 1)
		token.counted[next] = struct{}{}
		close(next.granted)
	}
}

// release frees s, which may be nil.
func (s *slot) release() {
	if s != nil {
		s.table.mu.Lock()
		defer s.table.mu.Unlock()
		s.table.remove(s)
	}
}

// wanted reports whether another request is waiting for a slot of the same token.
func (t *slotTable) wanted(c *clientconn.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byConn[c]
	return s != nil && len(s.token.waiting) > 0
}

// forget frees the slot of a connection, if it has one.
func (t *slotTable) forget(c *clientconn.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.byConn[c]; s != nil {
		t.remove(s)
		delete(t.byConn, c)
	}
}

// closeRevoked closes the idle connections of tokens that may no longer use the gateway.
func (t *slotTable) closeRevoked(tokens *access.File) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, token := range t.tokens {
		for s := range token.counted {
			if grant := currentGrant(tokens, s.grant); grant != nil {
				s.grant = grant
			} else {
				s.conn.CloseIfIdle(0)
			}
		}
	}
}
