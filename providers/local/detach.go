package local

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// cancelGrace is how long a call may take to notice cancellation. After that it is assumed to be
// blocked in the kernel on an unresponsive disk.
const cancelGrace = time.Second

// runDetached runs call in a goroutine and waits for at most grace after ctx is done, because a
// context cannot interrupt file I/O. An abandoned call continues when the disk recovers, so
// create and delete check ctx again after locking, before they start or stop an instance.
// Until then, its goroutine stays blocked.
func runDetached[T any](ctx context.Context, grace time.Duration, call func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	results := make(chan result, 1)
	go func() {
		value, err := call()
		results <- result{value, err}
	}()
	select {
	case r := <-results:
		return r.value, r.err
	case <-ctx.Done():
	}
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case r := <-results:
		return r.value, r.err
	case <-timer.C:
		var zero T
		return zero, providerkit.Transientf("dir: the disk is not responding: %w", context.Cause(ctx))
	}
}

// runDetachedErr is runDetached for a call that returns only an error.
func runDetachedErr(ctx context.Context, grace time.Duration, call func() error) error {
	_, err := runDetached(ctx, grace, func() (any, error) { return nil, call() })
	return err
}
