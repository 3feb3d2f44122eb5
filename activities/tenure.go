package activities

import (
	"context"
	"sync/atomic"
	"time"
)

// refCount releases a provider after its last call returns, including abandoned calls.
type refCount struct {
	calls   atomic.Int64
	release func()
}

type refCountKey struct{}

// withRefCount attaches a refCount with one reference to ctx.
func withRefCount(ctx context.Context, release func()) (_ context.Context, unref func()) {
	rc := &refCount{release: release}
	return context.WithValue(ctx, refCountKey{}, rc), rc.ref()
}

func (rc *refCount) ref() (unref func()) {
	rc.calls.Add(1)
	return func() {
		if rc.calls.Add(-1) == 0 {
			rc.release()
		}
	}
}

// WithTimeout makes one of several calls inside Provider. It returns on time even if fn hangs,
// so that the rest of a sweep can proceed.
func bounded[T any](
	ctx context.Context, timeout time.Duration, provider string, fn func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unref := func() {}
	if rc, ok := ctx.Value(refCountKey{}).(*refCount); ok {
		unref = rc.ref()
	}
	r := outlive(ctx, provider, func(ctx context.Context) (T, error) {
		defer unref()
		return fn(ctx)
	})
	return r.out, r.err
}

// SweepContext returns a context that expires early enough for a sweep to return its report.
func inTime(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-2*gracePeriod))
}
