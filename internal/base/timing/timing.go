// Package timing runs periodic work, and remembers when something last happened.
package timing

import (
	"context"
	"sync/atomic"
	"time"
)

// Every calls f at each interval until ctx is done.
func Every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			f()
		}
	}
}

// Stamp is a time that is safe for concurrent use. The zero value is long ago.
type Stamp struct{ at atomic.Pointer[time.Time] }

// Touch sets t to now.
func (t *Stamp) Touch() { t.at.Store(new(time.Now())) }

// Reset makes t as if it had never been touched.
func (t *Stamp) Reset() { t.at.Store(nil) }

// Within reports whether t is less than d ago.
func (t *Stamp) Within(d time.Duration) bool {
	at := t.at.Load()
	return at != nil && time.Since(*at) < d
}
