// Package sweepturn keeps a provider's sweeps in one worker apart, because each holds a listing of the whole fleet and
// their schedules coincide.
package sweepturn

import (
	"context"
	"sync"
	"time"
)

// A sweep waits for a tenth of its time at most, so that one that hangs cannot keep the other from running.
const waitDivisor = 10

// Turns holds the turns of one worker. The zero value is ready for use.
type Turns struct {
	// running has an entry for each provider whose turn is taken: a channel that is closed when the turn ends.
	running sync.Map
}

// Await takes the provider's turn. If another sweep keeps the turn for too long, Await returns without it.
// Either way, the caller must call done when the next sweep may start, and may call it more than once.
func (t *Turns) Await(ctx context.Context, provider string) (done func()) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/waitDivisor)
		defer cancel()
	}
	ended := make(chan struct{})
	for {
		stored, isTaken := t.running.LoadOrStore(provider, ended)
		if !isTaken {
			return sync.OnceFunc(func() {
				t.running.Delete(provider)
				close(ended)
			})
		}
		otherEnded, _ := stored.(chan struct{})
		select {
		case <-otherEnded:
		case <-ctx.Done():
			return func() {}
		}
	}
}
