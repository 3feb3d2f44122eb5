package gateway

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// minAbandonedWait tells a client's timeout from a client that no longer wants the response.
const minAbandonedWait = 2 * time.Second

func (g *Gateway) begin(r *request) *balancer.Selection {
	return g.balancer.Begin(balancer.Query{
		Grant: r.grant, Selector: r.selector, Session: r.session, Destination: r.destination, UserAgent: r.userAgent,
		Rest: r.visit.rest, RefusedBy: r.refusedBy,
		Suspected: func(exit string) bool { return g.banWatch.suspects(r.target.Host, exit) },
	})
}

// failover calls send with one upstream after another, until one succeeds or r cannot be repeated.
func (g *Gateway) failover(ctx context.Context, r *request, send upstream.SendFunc) error {
	s := g.begin(r)
	r.selection.Store(s)
	var failure *proxyerr.Error
	for s.MayRetry() && !r.committed.Load() {
		m, err := g.pickInTurn(ctx, r)
		if err != nil && failure == nil {
			return err
		}
		if err != nil {
			break
		}
		if failure != nil {
			if failure.Fault != proxyerr.FaultUpstream && g.awaitSiteRate(ctx, &r.visit, r.target) != nil {
				break
			}
			g.metrics.failovers.Inc()
		}
		r.attempts++
		r.exit.Store(m)
		g.recordPoolUse(r)
		start := time.Now()
		failure = g.dialer.Attempt(ctx, m.Proxy, &r.committed, send)
		switch {
		case failure == nil:
			s.Succeeded(m, !r.protocol.isTunnel())
			return nil
		case ctx.Err() != nil:
			if time.Since(start) >= min(minAbandonedWait, g.opts.Limits.AttemptTimeout) {
				s.Abandoned(m, r.overTLS())
			}
			return failure
		case failure.Fault == proxyerr.FaultNone:
			return failure
		}
		ejected := s.Failed(m, failure, r.committed.Load())
		g.countAttempt(r, m, outcomeOfFailure(failure, ejected), 0)
	}
	last := *failure
	last.NextHop = r.exit.Load().Name
	return &last
}
