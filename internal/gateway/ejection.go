package gateway

import (
	"context"
	"log/slog"

	"golang.org/x/sync/errgroup"
)

const (
	// ejectionThreshold is the number of unclear failures in a row, or of unreached sites, that eject an
	// upstream. A single faulty site could cause fewer.
	ejectionThreshold = 3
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

// ejectFailed ejects the upstreams that failed r if they have reached the threshold. Call it
// only after another upstream has served r, which shows that the target works.
func (g *Gateway) ejectFailed(r *request, failures []*proxyError) {
	for i, failure := range failures {
		m := r.tried[i]
		switch {
		case failure.fault == faultUnclear && (!m.served.Load() || m.failures.Load() >= ejectionThreshold),
			failure.fault == faultTarget && m.recordUnreached(r.target.Site()) >= ejectionThreshold:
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
