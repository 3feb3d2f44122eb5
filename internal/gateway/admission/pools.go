package admission

import (
	"context"
	"errors"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/fleet/pooluse"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// newPoolTimeout allows for the view to list a new Pool.
const newPoolTimeout = 4 * time.Second

const sourcePollInterval = 50 * time.Millisecond

var errPoolStarting = proxyerr.NoUpstream("the pool has no usable member yet; retry, or raise gateway.wakeTimeout")

// awaitExit fails unless the selection has an upstream. If there is none for the first attempt, it waits for
// the list of proxies if that is still loading. Then it wakes the matching Pools and waits for a member.
func (t *Ticket) awaitExit(ctx context.Context, selection *balancer.Selection) error {
	c := t.controller
	working, err := selection.Available()
	isRetry := t.Exit() != nil
	if working || isRetry {
		return err
	}
	if err := c.awaitSources(ctx, selection); err != nil {
		return err
	}
	working, err = selection.Available()
	if working || c.opts.Pools == nil {
		return err
	}
	if errors.Is(err, balancer.ErrNoMatch) {
		c.awaitNewPool(ctx, &selection.Query)
		_, err = selection.Available()
	}
	expected := c.wakePools(&selection.Query, err)
	if err == nil || !expected { // an ejected upstream is still worth a try
		return err
	}
	decided := c.opts.Pools.Wait(ctx, c.limits().WakeTimeout, func() bool {
		_, err = selection.Available()
		if err == nil {
			return true
		}
		expected := c.wakePools(&selection.Query, err)
		return !expected
	})
	switch {
	case decided:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return errPoolStarting
	}
}

// awaitSources waits until the selection has an upstream, a Pool is about to give it one, or the gateway knows
// all that it could have.
func (c *Controller) awaitSources(ctx context.Context, selection *balancer.Selection) error {
	deadline := time.Now().Add(c.limits().WakeTimeout)
	for {
		loading := selection.Loading()
		if loading == nil {
			return nil
		}
		if c.opts.Pools != nil {
			_, unavailable := selection.Available()
			if expected := c.wakePools(&selection.Query, unavailable); expected {
				return nil
			}
		}
		if !time.Now().Before(deadline) {
			return loading
		}
		if err := sleep.For(ctx, sourcePollInterval); err != nil {
			return err
		}
	}
}

// awaitNewPool waits briefly if q names a Pool that the view lacks, because it may have just been applied.
func (c *Controller) awaitNewPool(ctx context.Context, q *balancer.Query) {
	if q.Selector.Pool == "" {
		return
	}
	named := proxyselector.Selector{Pool: q.Selector.Pool, Namespace: q.Selector.Namespace}
	c.opts.Pools.Wait(ctx, min(newPoolTimeout, c.limits().WakeTimeout), func() bool {
		return len(c.opts.Pools.Match(named, q.Grant)) > 0
	})
}

// wakePools records a use of each Pool that q matches. It reports whether one of them is expected
// to resolve unavailable soon.
func (c *Controller) wakePools(q *balancer.Query, unavailable error) (expected bool) {
	for _, p := range c.opts.Pools.Match(q.Selector, q.Grant) {
		c.opts.Pools.Use(p.Metadata.Namespace, p.Metadata.Name)
		// Pools and proxies are listed separately, so a Pool can be ready before its members
		// appear, or after they have gone to sleep.
		ready := p.Status.Phase == v1.PoolReady && p.Status.ReadyReplicas > 0
		lagging := ready && errors.Is(unavailable, balancer.ErrNoMatch)
		expected = expected || lagging || pooluse.Starting(p)
	}
	return expected && !errors.Is(unavailable, balancer.ErrFleetUnknown)
}

// keepPoolAwake records a use of the Pool that serves t, if any.
func (t *Ticket) keepPoolAwake() {
	pools := t.controller.opts.Pools
	if exit := t.Exit(); exit != nil && pools != nil {
		pools.Use(exit.Attrs.Namespace, exit.Attrs.Pool)
	}
}
