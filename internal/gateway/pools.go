package gateway

import (
	"context"
	"errors"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet/pooluse"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// newPoolTimeout allows for the view to list a new Pool.
const newPoolTimeout = 4 * time.Second

// pickOrWake returns an upstream for r. If there is none for its first attempt, it wakes the
// matching Pools and waits for a member.
func (g *Gateway) pickOrWake(ctx context.Context, r *request) (*balancer.Candidate, error) {
	m, err := r.selection.Load().Next()
	if errors.Is(err, balancer.ErrNoMatch) && g.awaitNewPool(ctx, r) {
		m, err = r.selection.Load().Next()
	}
	_, resting := errors.AsType[balancer.RestingError](err)
	if g.opts.Pools == nil || r.attempts > 0 || resting {
		return m, err
	}
	return g.wakeUnlessServed(ctx, r, m, err)
}

// wakeUnlessServed takes the result of a pick.
func (g *Gateway) wakeUnlessServed(ctx context.Context, r *request, m *balancer.Candidate, err error) (*balancer.Candidate, error) {
	if err == nil && !m.IsEjected() {
		return m, err
	}
	if expected := g.wakePools(r, err); err == nil || !expected { // an ejected upstream is still worth a try
		return m, err
	}
	decided := g.opts.Pools.Wait(ctx, g.opts.Limits.WakeTimeout, func() bool {
		m, err = r.selection.Load().Next()
		return err == nil || !g.wakePools(r, err)
	})
	switch {
	case decided:
		return m, err
	case ctx.Err() != nil:
		return nil, ctx.Err()
	default:
		return nil, errPoolStarting
	}
}

// awaitNewPool waits briefly if r names a Pool that the view lacks, because it may have just been
// applied. It reports whether the Pool is now known.
func (g *Gateway) awaitNewPool(ctx context.Context, r *request) bool {
	if g.opts.Pools == nil || r.selector.Pool == "" {
		return false
	}
	named := proxyselector.Selector{Pool: r.selector.Pool, Namespace: r.selector.Namespace}
	return g.opts.Pools.Wait(ctx, min(newPoolTimeout, g.opts.Limits.WakeTimeout), func() bool {
		return len(g.opts.Pools.Match(named, r.grant)) > 0
	})
}

// wakePools records a use of each Pool that r matches. It reports whether one of them is expected
// to resolve pickErr soon.
func (g *Gateway) wakePools(r *request, pickErr error) (expected bool) {
	for _, p := range g.opts.Pools.Match(r.selector, r.grant) {
		g.opts.Pools.Use(p.Metadata.Namespace, p.Metadata.Name)
		// Pools and proxies are listed separately, so a Pool can be ready before its members
		// appear, or after they have gone to sleep.
		lagging := errors.Is(pickErr, balancer.ErrNoMatch) && p.Status.Phase == v1.PoolReady && p.Status.ReadyReplicas > 0
		expected = expected || lagging || pooluse.Starting(p)
	}
	return expected && !errors.Is(pickErr, balancer.ErrFleetUnknown)
}

// recordPoolUse records a use of the Pool that serves r, if any.
func (g *Gateway) recordPoolUse(r *request) {
	if m := r.exit.Load(); m != nil && g.opts.Pools != nil {
		g.opts.Pools.Use(m.Attrs.Namespace, m.Attrs.Pool)
	}
}

var errPoolStarting = proxyerr.NoUpstream("the pool has no usable member yet; retry, or raise gateway.wakeTimeout")
