// Package pause provides a cancellable sleep for suites that run in real time.
package pause

import (
	"context"
	"time"
)

// For waits for d. If ctx is done first, it returns the cause.
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
