package admission

import "sync"

// canceler ends a request in the way that suits its current stage.
//
// An open tunnel could use context.AfterFunc instead, but a context that has ever had a child keeps
// about 500 bytes for it, which is a tenth of an idle tunnel's heap.
type canceler struct {
	mu       sync.Mutex
	action   func() // must not block
	canceled bool
}

// cancel runs the action, the first time that it is called.
func (c *canceler) cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.canceled {
		c.canceled = true
		c.action()
	}
}

// onCancel replaces the action, and returns the previous one. If cancel has been called, action runs at once.
func (c *canceler) onCancel(action func()) (previous func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, c.action = c.action, action
	if c.canceled {
		action()
	}
	return previous
}

func (c *canceler) isCanceled() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.canceled
}
