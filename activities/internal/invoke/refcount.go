package invoke

import (
	"context"
	"sync/atomic"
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
