package gateway

import (
	"context"
	"time"
)

const (
	// maxAttempts limits the attempts of a request that may have reached the site or that timed out. An
	// attempt that ejects its upstream without a timeout is cheap, and is not counted.
	maxAttempts = 3
	// maxTries limits all attempts, counted or not.
	maxTries = 10
)

// sendFunc sends a request through one upstream, and returns when the response begins.
type sendFunc func(ctx context.Context, u *upstream, l login) error

// failover calls send with one upstream after another, until one succeeds or r cannot be repeated.
func (g *Gateway) failover(ctx context.Context, r *request, send sendFunc) error {
	for attempts := 0; r.mayTry(attempts); {
		m, err := g.pickInTurn(ctx, r)
		if err != nil && len(r.tried) == 0 {
			return err
		}
		if err != nil || g.awaitRetry(ctx, r) != nil {
			break
		}
		start := time.Now()
		failure := g.try(ctx, r, m, send)
		switch {
		case failure == nil:
			g.recordSuccess(r, m)
			return nil
		case ctx.Err() != nil:
			g.recordAbandoned(r, m, time.Since(start))
			return failure
		case failure.fault == faultNone:
			return failure
		}
		r.failures = append(r.failures, failure)
		ejected := g.recordFailure(r, m, failure)
		g.countAttempt(r, m, outcomeOfFailure(failure, ejected), 0)
		if !ejected || failure.isTimeout() {
			attempts++
		}
	}
	last := *r.failures[len(r.failures)-1]
	last.nextHop = r.exit.Load().name
	return &last
}

func (r *request) mayTry(attempts int) bool {
	return attempts < maxAttempts && len(r.tried) < maxTries && !r.committed.Load()
}

// awaitRetry applies the site's rate limit again if r's latest attempt may have reached the site.
func (g *Gateway) awaitRetry(ctx context.Context, r *request) error {
	if len(r.failures) == 0 || r.failures[len(r.failures)-1].fault == faultUpstream {
		return nil
	}
	return g.awaitSiteRate(ctx, &r.visit, r.target)
}

// try makes m the exit of r, and sends r through it.
func (g *Gateway) try(ctx context.Context, r *request, m *member, send sendFunc) *proxyError {
	if len(r.tried) > 0 {
		g.metrics.failovers.Inc()
	}
	r.tried = append(r.tried, m)
	r.exit.Store(m)
	g.recordPoolUse(r)
	return g.attempt(ctx, r, m.upstream, send)
}

// attempt sends r through u. An instance keeps the password that it was created with, so the
// secret is read again only if the cached login is refused, and replaces it only if it works.
func (g *Gateway) attempt(ctx context.Context, r *request, u *upstream, send sendFunc) *proxyError {
	cached, failure := u.login.Load(), errNoLogin
	if cached != nil {
		failure = g.sendWatched(ctx, u, *cached, send)
		if failure == nil || !failure.loginRefused || u.loginRef.Name == "" || r.committed.Load() {
			return failure
		}
	}
	current := g.inventory.readLogin(u.loginRef)
	if current == nil || cached != nil && *current == *cached {
		return failure
	}
	if failure = g.sendWatched(ctx, u, *current, send); failure == nil {
		u.login.Store(current)
	}
	return failure
}

func (g *Gateway) sendWatched(ctx context.Context, u *upstream, l login, send sendFunc) *proxyError {
	ctx, watchdog := g.dialer.watch(ctx, u)
	err := send(ctx, u, l)
	watchdog.stop()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return asProxyError(context.Cause(ctx))
	default:
		return asProxyError(err)
	}
}
