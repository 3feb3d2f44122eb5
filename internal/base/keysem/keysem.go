// Package keysem provides a semaphore with a separate limit for each key.
package keysem

import (
	"context"
	"sync"
)

// Semaphore limits concurrency separately for each key. Waiters are served in arrival order.
type Semaphore struct {
	mu    sync.Mutex
	limit int
	keys  map[string]*keyState
}

// keyState holds one key's slots and counts their holders and waiters.
type keyState struct {
	slots chan struct{}
	users int
}

// New returns a Semaphore with limit slots per key.
func New(limit int) *Semaphore { return &Semaphore{limit: limit, keys: map[string]*keyState{}} }

// Acquire blocks until key has a free slot or ctx is done.
func (s *Semaphore) Acquire(ctx context.Context, key string) (release func(), err error) {
	state := s.ref(key)
	select {
	case state.slots <- struct{}{}:
		return func() { <-state.slots; s.unref(key, state) }, nil
	case <-ctx.Done():
		s.unref(key, state)
		return nil, ctx.Err()
	}
}

func (s *Semaphore) ref(key string) *keyState {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, ok := s.keys[key]
	if !ok {
		state = &keyState{slots: make(chan struct{}, s.limit)}
		s.keys[key] = state
	}
	state.users++
	return state
}

func (s *Semaphore) unref(key string, state *keyState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state.users--; state.users == 0 {
		delete(s.keys, key)
	}
}
