package realserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// The fleet client gives an update or a query a few seconds, which a busy machine can exceed. The
// methods below hide those of the embedded client and retry, as its callers must. A test about
// ErrUnavailable calls fx.Client.

// retry repeats call while it returns ErrUnavailable, for at most waitFor.
func retry[T any](ctx context.Context, call func() (T, error)) (T, error) {
	for deadline := time.Now().Add(waitFor); ; {
		result, err := call()
		if !errors.Is(err, fleet.ErrUnavailable) || time.Now().After(deadline) || sleep.For(ctx, tick) != nil {
			return result, err
		}
	}
}

// withID gives a request an ID, so that it takes effect once however often it is sent.
func withID(r fleet.Request) fleet.Request {
	r.ID = cmp.Or(r.ID, rand.Text())
	return r
}

func (fx *fixture) Apply(ctx context.Context, p v1.Proxy, r fleet.Request) (_ v1.Proxy, created bool, _ error) {
	r = withID(r)
	applied, err := retry(ctx, func() (applied v1.Proxy, err error) {
		applied, created, err = fx.Client.Apply(ctx, p, r)
		return applied, err
	})
	return applied, created, err
}

func (fx *fixture) Delete(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	r, repeated := withID(r), false
	return retry(ctx, func() (v1.Proxy, error) {
		p, err := fx.Client.Delete(ctx, namespace, name, reason, r)
		if repeated && errors.Is(err, fleet.ErrNotFound) {
			return p, nil // an earlier attempt took effect
		}
		repeated = true
		return p, err
	})
}

func (fx *fixture) Hold(ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request) (v1.Proxy, error) {
	r = withID(r)
	return retry(ctx, func() (v1.Proxy, error) { return fx.Client.Hold(ctx, namespace, name, h, r) })
}

func (fx *fixture) Resume(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	r = withID(r)
	return retry(ctx, func() (v1.Proxy, error) { return fx.Client.Resume(ctx, namespace, name, reason, r) })
}

func (fx *fixture) Replace(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	r = withID(r)
	return retry(ctx, func() (v1.Proxy, error) { return fx.Client.Replace(ctx, namespace, name, reason, r) })
}

func (fx *fixture) Retry(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	r = withID(r)
	return retry(ctx, func() (v1.Proxy, error) { return fx.Client.Retry(ctx, namespace, name, reason, r) })
}

func (fx *fixture) Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error) {
	return retry(ctx, func() ([]v1.Event, error) { return fx.Client.Timeline(ctx, namespace, name) })
}
