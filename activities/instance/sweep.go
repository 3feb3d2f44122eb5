package instance

import (
	"context"
	"sync"
	"time"
)

// A sweep waits for a tenth of its time at most, so that one that hangs cannot keep the other from running.
const sweepWaitDivisor = 10

// AwaitSweep keeps a provider's sweeps in one worker apart, because each holds a listing of the whole fleet and their
// schedules coincide. The caller must call done when the next may start, and may call it more than once.
//
// It is not a method, because exported methods become activities.
func AwaitSweep(ctx context.Context, a *Activities, provider string) (done func()) {
	stored, _ := a.sweepTurns.LoadOrStore(provider, make(chan struct{}, 1))
	turn, _ := stored.(chan struct{})
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/sweepWaitDivisor)
		defer cancel()
	}
	select {
	case turn <- struct{}{}:
		return sync.OnceFunc(func() { <-turn })
	case <-ctx.Done():
		return func() {}
	}
}
