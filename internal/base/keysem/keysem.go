// Package keysem provides a semaphore and a mutex that apply separately to each key.
package keysem

import (
	"context"
	"sync"
)

// Semaphore limits concurrency separately for each key. Waiters are served in arrival order.
type Semaphore struct {
	table[string]
	limit int
}

// New returns a Semaphore with limit slots per key.
func New(limit int) *Semaphore { return &Semaphore{limit: limit} }

// Acquire blocks until key has a free slot or ctx is done.
func (s *Semaphore) Acquire(ctx context.Context, key string) (release func(), err error) {
	return s.acquire(ctx, key, s.limit)
}

// Mutex is a lock for each key. Unlike with sync.Mutex, waiting can be cancelled. The zero value is
// ready to use.
type Mutex[K comparable] struct {
	table[K]
}

// Lock blocks until it holds the lock of key. It fails once ctx is done, even if the lock is free.
func (m *Mutex[K]) Lock(ctx context.Context, key K) (unlock func(), err error) {
	unlock, err = m.acquire(ctx, key, 1)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// table holds the keys that have a holder or a waiter.
type table[K comparable] struct {
	mu   sync.Mutex
	keys map[K]*keyState
}

// keyState holds one key's slots and counts their holders and waiters.
type keyState struct {
	slots chan struct{}
	users int
}

func (t *table[K]) acquire(ctx context.Context, key K, limit int) (release func(), err error) {
	state := t.ref(key, limit)
	select {
	case state.slots <- struct{}{}:
		return func() {
			<-state.slots
			t.unref(key, state)
		}, nil
	case <-ctx.Done():
		t.unref(key, state)
		return nil, ctx.Err()
	}
}

func (t *table[K]) ref(key K, limit int) *keyState {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keys == nil {
		t.keys = map[K]*keyState{}
	}
	state, ok := t.keys[key]
	if !ok {
		state = &keyState{slots: make(chan struct{}, limit)}
		t.keys[key] = state
	}
	state.users++
	return state
}

func (t *table[K]) unref(key K, state *keyState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	state.users--
	if state.users == 0 {
		delete(t.keys, key)
	}
}
