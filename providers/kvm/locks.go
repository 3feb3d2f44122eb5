package kvm

import (
	"context"
	"sync"
)

// nameLocks serialises operations on one instance within this process, so that they do not undo
// each other's steps. Across workers, libvirt enforces unique domain names.
type nameLocks struct {
	mu    sync.Mutex
	locks map[string]*nameLock
}

// nameLock is a reference-counted mutex. It uses a channel so that waiting can be cancelled.
type nameLock struct {
	token chan struct{}
	refs  int
}

// lock blocks until it holds the lock for name or ctx is done.
func (n *nameLocks) lock(ctx context.Context, name string) (release func(), err error) {
	l := n.ref(name)
	select {
	case l.token <- struct{}{}:
		return func() { <-l.token; n.unref(name, l) }, nil
	case <-ctx.Done():
		n.unref(name, l)
		return nil, context.Cause(ctx)
	}
}

func (n *nameLocks) ref(name string) *nameLock {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.locks[name]
	if l == nil {
		l = &nameLock{token: make(chan struct{}, 1)}
		if n.locks == nil {
			n.locks = map[string]*nameLock{}
		}
		n.locks[name] = l
	}
	l.refs++
	return l
}

func (n *nameLocks) unref(name string, l *nameLock) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l.refs--; l.refs == 0 {
		delete(n.locks, name)
	}
}
