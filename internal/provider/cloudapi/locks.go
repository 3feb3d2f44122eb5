package cloudapi

import (
	"context"
	"sync"
)

// keyLocks is a mutex for each key. Unlike with sync.Mutex, waiting can be cancelled. The zero
// value is ready to use.
type keyLocks[K comparable] struct {
	mu   sync.Mutex
	held map[K]chan struct{} // closed on unlock
}

func (l *keyLocks[K]) lock(ctx context.Context, key K) error {
	for ctx.Err() == nil {
		released, ok := l.tryLock(key)
		if ok {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// tryLock takes the lock of key, or returns a channel that is closed when its holder unlocks it.
func (l *keyLocks[K]) tryLock(key K) (released <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if released, taken := l.held[key]; taken {
		return released, false
	}
	if l.held == nil {
		l.held = map[K]chan struct{}{}
	}
	l.held[key] = make(chan struct{})
	return nil, true
}

func (l *keyLocks[K]) unlock(key K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.held[key])
	delete(l.held, key)
}
