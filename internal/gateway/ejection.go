package gateway

import (
	"context"
	"log/slog"

	"golang.org/x/sync/errgroup"
)

const (
	// maxStrikes is the number of unclear failures in a row, or of unreached sites, that eject an
	// upstream. Fewer could be the doing of one site.
	maxStrikes = 3
	// maxRechecks limits concurrent pings of ejected upstreams.
	maxRechecks = 64
)

// eject takes m out of this gateway's rotation, and asks the fleet to check it.
func (g *Gateway) eject(m *member, cause *proxyError) {
	if backoff, ok := m.eject(); ok {
		g.metrics.ejections.Inc()
		g.log.Warn("ejected an upstream", slog.String("exit", m.name), slog.String("address", m.addr),
			slog.String("error", cause.details), slog.Duration("backoff", backoff))
	}
	g.probes.add(m)
}

// blame reviews the failed attempts of a request that another upstream has since served.
func (g *Gateway) blame(r *request, failures []*proxyError) {
	for i, failure := range failures {
		m := r.tried[i]
		switch {
		case failure.fault == faultUnclear && (!m.served.Load() || m.suspicions.Load() >= maxStrikes),
			failure.fault == faultTarget && m.missSite(r.target.Site()) >= maxStrikes:
			g.eject(m, failure)
		}
	}
}

func newRecheckGroup() *errgroup.Group {
	group := new(errgroup.Group)
	group.SetLimit(maxRechecks)
	return group
}

// recheckEjected pings upstreams whose backoff has ended, so that no client's request is spent
// on finding out whether they are back.
func (g *Gateway) recheckEjected(ctx context.Context, group *errgroup.Group) {
	for _, m := range g.inventory.current().members {
		if !m.recheckDue() || m.rechecking.Swap(true) {
			continue
		}
		started := group.TryGo(func() error {
			defer m.rechecking.Store(false)
			m.endRecheck(g.dialer.ping(ctx, m.upstream) == nil)
			return nil
		})
		if !started {
			m.rechecking.Store(false)
			return
		}
	}
}
