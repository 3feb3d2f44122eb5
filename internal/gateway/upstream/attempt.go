package upstream

import (
	"context"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// SendFunc sends a request through one upstream, and returns when the response begins.
type SendFunc func(ctx context.Context, u *Proxy, l basicauth.Login) error

// Attempt calls send with u's login, and cancels it if u goes silent. If committed is not nil, send sets it
// once it must not be called again.
//
// An instance keeps the password that it was created with, so the secret is read again only if the
// cached login is refused, and replaces it only if it works.
func (d *Dialer) Attempt(ctx context.Context, u *Proxy, committed *atomic.Bool, send SendFunc) *proxyerr.Error {
	cached := u.login.Load()
	failure := ErrNoLogin
	if cached != nil {
		failure = d.sendWatched(ctx, u, *cached, send)
		if failure == nil || !failure.LoginRefused || u.LoginRef.Name == "" {
			return failure
		}
		if committed != nil && committed.Load() {
			return failure
		}
	}
	current := d.readLogin(u.LoginRef)
	if current == nil {
		return failure
	}
	if cached != nil && *current == *cached {
		return failure
	}
	failure = d.sendWatched(ctx, u, *current, send)
	if failure == nil {
		u.login.Store(current)
	}
	return failure
}

func (d *Dialer) sendWatched(ctx context.Context, u *Proxy, l basicauth.Login, send SendFunc) *proxyerr.Error {
	ctx, watchdog := d.watch(ctx, u)
	err := send(ctx, u, l)
	watchdog.stop()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return proxyerr.From(context.Cause(ctx))
	default:
		return proxyerr.From(err)
	}
}
