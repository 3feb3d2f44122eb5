package balancer

import (
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// isOwnFault reports whether m would have failed a request for any site. Some proxies refuse a single
// site by demanding a login, so a refused login is not enough if it last worked for another site.
func isOwnFault(m *Candidate, d Destination, failure *proxyerr.Error) bool {
	mayRefuseSite := failure.LoginRefused && m.lastServedOtherThan(d.Site)
	return failure.Fault == proxyerr.FaultUpstream && !mayRefuseSite
}

// blame counts failures to reach d against their upstreams, now that another has reached it.
func (b *Balancer) blame(d Destination, failures []suspect) {
	for _, failure := range failures {
		if delay := b.health.strike(d, failure); delay > 0 {
			b.reportAvoidance(failure.Candidate, d, delay)
		}
		if sites := failure.recordUnreached(d.Site); sites != nil {
			b.eject(failure.Candidate, &ejection{sites: sites}, "it fails several sites that other upstreams reach")
		}
	}
}

func (b *Balancer) reportAvoidance(m *Candidate, d Destination, delay time.Duration) {
	b.opts.Avoidances.Inc()
	b.opts.Logger.Warn("avoiding an upstream for a site that others reach", slog.String("exit", m.Name),
		slog.String("site", d.Site), slog.Duration("backoff", delay))
}
