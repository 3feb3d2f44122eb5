package invoke

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/providers"
)

// HeartbeatInterval is how often a long activity sends a heartbeat.
const HeartbeatInterval = 5 * time.Second

// HeartbeatTimeout is how long Temporal waits before it retries the activity of a dead
// worker.
const HeartbeatTimeout = 20 * time.Second

// Heartbeat records provider progress as heartbeats, and repeats the latest one until the
// returned function is called. This lets Temporal detect a dead worker early.
func Heartbeat(ctx context.Context) (context.Context, func()) {
	if activity.GetInfo(ctx).HeartbeatTimeout == 0 {
		return ctx, func() {}
	}

	var mu sync.Mutex
	last, queued := "", lastQueued(ctx)
	progressCtx := providers.WithProgress(ctx, func(done, total int64, label string) {
		mu.Lock()
		defer mu.Unlock()
		last = fmt.Sprintf("%s: %d of %d", label, done, total)
		recordHeartbeat(ctx, last, queued)
	})

	stopped := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(HeartbeatInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				mu.Lock()
				recordHeartbeat(ctx, last, queued)
				mu.Unlock()
			case <-stopped:
				return
			}
		}
	})
	return progressCtx, func() { close(stopped); wg.Wait() }
}

// recordHeartbeat replaces the details that Temporal passes to the next attempt, so every heartbeat
// must repeat the time of lastQueued.
func recordHeartbeat(ctx context.Context, progress string, queued time.Time) {
	if queued.IsZero() {
		activity.RecordHeartbeat(ctx, progress)
	} else {
		activity.RecordHeartbeat(ctx, progress, queued)
	}
}

// lastQueued returns when an earlier attempt last waited for its turn in a provider, or zero.
func lastQueued(ctx context.Context) (queued time.Time) {
	_ = activity.GetHeartbeatDetails(ctx, new(string), &queued) // most attempts have none
	return queued
}
