package balancer

import (
	"math"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// sessionTable holds the sticky ids of all tokens. It is not safe for concurrent use.
//
// When the table is full, a new id replaces the oldest of its own token, never another token's. That
// alone would let the first token that fills the table keep the others from pinning anything. So a
// token with less than an equal share may exceed the limit. The others give the excess back as they
// add ids, or as theirs expire. At twice the limit, only a token's first id is still added.
type sessionTable struct {
	limit   int
	timeout time.Duration
	byToken map[string]*lru.Cache[uint64, *session]
	count   int
}

func newSessionTable(limit int, timeout time.Duration) *sessionTable {
	return &sessionTable{limit: limit, timeout: timeout, byToken: map[string]*lru.Cache[uint64, *session]{}}
}

// peek returns a session without using it, or nil.
func (t *sessionTable) peek(key sessionKey) (s *session) {
	if own := t.byToken[key.token]; own != nil {
		s, _ = own.Peek(key.id)
	}
	return s
}

// touch restarts a session's idle timeout and returns it, or nil if there is none.
func (t *sessionTable) touch(key sessionKey) (s *session) {
	if own := t.byToken[key.token]; own != nil {
		s, _ = own.Get(key.id)
	}
	if s != nil {
		s.usedAt = time.Now()
	}
	return s
}

// use is touch, but adds a missing session.
func (t *sessionTable) use(key sessionKey) *session {
	if s := t.touch(key); s != nil {
		return s
	}
	own := t.byToken[key.token]
	if own == nil {
		own = lru.New[uint64, *session](math.MaxInt)
		t.byToken[key.token] = own
	}
	for own.Len() > 0 && t.mustEvict(own.Len()) {
		own.RemoveOldest()
		t.count--
	}
	s := &session{usedAt: time.Now()}
	own.Add(key.id, s)
	t.count++
	return s
}

// mustEvict reports whether a token that holds so many ids must give one up to add another.
func (t *sessionTable) mustEvict(held int) bool {
	hasItsShare := held >= t.limit/len(t.byToken)
	if hasItsShare {
		return t.count >= t.limit
	}
	return t.count >= 2*t.limit
}

func (t *sessionTable) expire() {
	for token, own := range t.byToken {
		for _, s, ok := own.GetOldest(); ok && time.Since(s.usedAt) >= t.timeout; _, s, ok = own.GetOldest() {
			own.RemoveOldest()
			t.count--
		}
		if own.Len() == 0 {
			delete(t.byToken, token)
		}
	}
}
