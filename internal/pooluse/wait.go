package pooluse

import (
	"context"
	"time"
)

// Wait calls done now and after each change of the view, until it returns true, the timeout
// passes or ctx is done. It returns the last result of done.
func (r *Reporter) Wait(ctx context.Context, timeout time.Duration, done func() bool) bool {
	r.waiters.Add(1)
	defer r.waiters.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := r.view.Changed()
		if done() {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

// AwaitChange returns at the next change of the view, after the timeout, or when ctx is done.
func (r *Reporter) AwaitChange(ctx context.Context, timeout time.Duration) {
	r.waiters.Add(1)
	defer r.waiters.Add(-1)
	select {
	case <-ctx.Done():
	case <-time.After(timeout):
	case <-r.view.Changed():
	}
}

// Waiting reports whether a call of Wait or AwaitChange is in progress. The view should then refresh faster.
func (r *Reporter) Waiting() bool { return r.waiters.Load() > 0 }
