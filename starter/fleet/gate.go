package fleet

import (
	"context"
	"sync"
)

// maxConcurrentUpdates limits this client's in-flight updates per workflow. The server allows
// ten, and rejects an eleventh with an error that aborts the other ten, so retrying callers can
// livelock (seen on server 1.29.1). Two API processes together stay below the limit.
const atOnce = 4

// Semaphore limits concurrency separately for each key. Waiters are served in arrival order.
type Semaphore struct {
	mu   *sync.Mutex
	keys map[string]*keyState
}

// keyState holds one key's slots and counts their holders and waiters.
type keyState struct {
	slots chan struct{}
	users int
}

func newGate() Semaphore { return Semaphore{mu: &sync.Mutex{}, keys: map[string]*keyState{}} }

// Acquire blocks until key has a free slot or ctx is done.
func (s Semaphore) Acquire(ctx context.Context, key string) (release func(), err error) {
	state := s.ref(key)
	select {
	case state.slots <- struct{}{}:
		return func() { <-state.slots; s.unref(key, state) }, nil
	case <-ctx.Done():
		s.unref(key, state)
		return nil, ctx.Err()
	}
}

func (s Semaphore) ref(key string) *keyState {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, ok := s.keys[key]
	if !ok {
		state = &keyState{slots: make(chan struct{}, atOnce)}
		s.keys[key] = state
	}
	state.users++
	return state
}

func (s Semaphore) unref(key string, state *keyState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state.users--; state.users == 0 {
		delete(s.keys, key)
	}
}
