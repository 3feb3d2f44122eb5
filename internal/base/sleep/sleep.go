// Package sleep provides a pause that can be cancelled.
package sleep

import (
	"context"
	"time"
)

// For waits until d has passed or ctx is done, and returns ctx.Err().
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}
