package fleetview

import (
	"sync"
	"sync/atomic"
	"time"
)

// notifyDelay lets a burst of writes wake the watchers only once.
const notifyDelay = 250 * time.Millisecond

// notifier broadcasts by closing a channel. The zero value is ready to use.
type notifier struct {
	mu        sync.Mutex
	next      chan struct{}
	scheduled atomic.Bool // notifySoon has a timer running
}

func (n *notifier) wait() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next = make(chan struct{})
	}
	return n.next
}

func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next != nil {
		close(n.next)
		n.next = nil
	}
}

func (n *notifier) notifySoon() {
	if n.scheduled.CompareAndSwap(false, true) {
		time.AfterFunc(notifyDelay, func() {
			n.scheduled.Store(false)
			n.notify()
		})
	}
}
