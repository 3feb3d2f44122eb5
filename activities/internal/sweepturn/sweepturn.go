// Package sweepturn keeps a provider's sweeps in one worker apart, because each holds a listing of the whole fleet and
// their schedules coincide.
package sweepturn

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
)

// A sweep waits for a tenth of its time at most, so that one that hangs cannot keep the other from running.
const waitDivisor = 10

type key struct {
	worker   *instance.Activities
	provider string
}

// running has an entry for each key whose turn is taken. Its value is a channel that is closed when the turn ends.
// It is not a field of instance.Activities, because that public package would have to export a way to reach it.
var running sync.Map

// Await takes the provider's turn in a worker. If another sweep keeps the turn for too long, Await returns without it.
// Either way, the caller must call done when the next sweep may start, and may call it more than once.
func Await(ctx context.Context, worker *instance.Activities, provider string) (done func()) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/waitDivisor)
		defer cancel()
	}
	k := key{worker: worker, provider: provider}
	ended := make(chan struct{})
	for {
		stored, isTaken := running.LoadOrStore(k, ended)
		if !isTaken {
			return sync.OnceFunc(func() {
				running.Delete(k)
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
