// Package timing runs periodic work, compares times, and remembers when something last happened.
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

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Earliest returns the earlier of two times. It ignores a zero time, which stands for none.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() {
		return b
	}
	if b.IsZero() || a.Before(b) {
		return a
	}
	return b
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
