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
	last := ""
	progressCtx := providers.WithProgress(ctx, func(done, total int64, label string) {
		mu.Lock()
		defer mu.Unlock()
		last = fmt.Sprintf("%s: %d of %d", label, done, total)
		activity.RecordHeartbeat(ctx, last)
	})
	stopped := make(chan struct{})
	go func() {
		tick := time.NewTicker(HeartbeatInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				mu.Lock()
				activity.RecordHeartbeat(ctx, last)
				mu.Unlock()
			case <-stopped:
				return
			}
		}
	}()
	return progressCtx, func() { close(stopped) }
}
