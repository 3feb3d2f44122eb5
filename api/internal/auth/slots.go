package auth

import (
	"context"
	"fmt"
	"sync"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/access"
)

// Each waiting request holds a goroutine and a connection. The per-token limit stops one
// client from locking out the others.
const (
	MaxWaiters         = 1000
	MaxWaitersPerToken = 250
)

// WaitSlots limits concurrent long-running requests. The zero value is ready to use.
type WaitSlots struct {
	mu    sync.Mutex
	total int
	// Without tokens each request has its own grant, so only the total limit applies.
	byGrant map[*access.Grant]int
}

// Acquire takes a slot for the grant in ctx, without blocking. It fails with a 429 or a 503.
func (s *WaitSlots) Acquire(ctx context.Context) (release func(), err error) {
	grant := access.Of(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.byGrant[grant] >= MaxWaitersPerToken:
		return nil, problem.TooManyRequests.New(fmt.Sprintf(
			"token %s already has %d waiting requests; close some, or poll without wait", grant.Name, MaxWaitersPerToken))
	case s.total >= MaxWaiters:
		return nil, problem.Unavailable.New(fmt.Sprintf(
			"the server already has %d waiting requests; try again, or poll without wait", MaxWaiters))
	case s.byGrant == nil:
		s.byGrant = map[*access.Grant]int{}
	}
	s.total++
	s.byGrant[grant]++
	return func() { s.release(grant) }, nil
}

func (s *WaitSlots) release(grant *access.Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byGrant[grant]--; s.byGrant[grant] == 0 {
		delete(s.byGrant, grant)
	}
}

// InUse returns the number of slots held.
func (s *WaitSlots) InUse() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}
