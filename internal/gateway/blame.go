package gateway

import (
	"log/slog"
	"time"
)

const (
	// tlsPort is where a client always expects an answer to its first bytes.
	tlsPort = 443
	// minAbandonedWait tells a client's timeout from a client that no longer wants the response.
	minAbandonedWait = 2 * time.Second
)

// isOwnFault reports whether m would have failed a request for any site. Some proxies refuse a single
// site by demanding a login, so a refused login is not enough if it last worked for another site.
func isOwnFault(m *member, d destination, failure *proxyError) bool {
	mayRefuseSite := failure.loginRefused && m.lastServedOtherThan(d.site)
	return failure.fault == faultUpstream && !mayRefuseSite
}

// recordFailure notes that m failed an attempt of r, and reports whether that ejected it.
func (g *Gateway) recordFailure(r *request, m *member, failure *proxyError) (ejected bool) {
	if failure.blameless {
		return false
	}
	if failure.fault != faultTarget {
		m.preflightLogin.Store(true)
		g.probes.add(m)
	}
	if isOwnFault(m, r.destination, failure) {
		return g.ejectFor(m, failure)
	}
	if s := (suspect{member: m, empty: failure.emptyTunnel}); r.committed.Load() {
		g.health.addSuspect(r.destination, s)
	} else {
		r.suspects = append(r.suspects, s)
	}
	return false
}

// recordAbandoned notes that r's client left while m had not responded. A client whose timeout is
// shorter than the gateway's would otherwise meet the same hanging or frozen upstream for ever.
func (g *Gateway) recordAbandoned(r *request, m *member, waited time.Duration) {
	if waited >= min(minAbandonedWait, g.opts.Limits.AttemptTimeout) {
		g.health.addSuspect(r.destination, suspect{member: m, empty: r.overTLS()})
		g.checks.add(check{member: m, pingOnly: true})
	}
}

// recordSuccess notes that m served r. That shows that the target works, so it is also the moment to
// blame the upstreams that failed it, and to check those that r passed over.
func (g *Gateway) recordSuccess(r *request, m *member) {
	m.succeed(r.destination.site)
	confirmed := g.health.recordSuccess(r.destination, m, proof{connects: true, carriesData: !r.protocol.isTunnel()})
	for _, failure := range r.suspects {
		if failure.upstream != m.upstream {
			confirmed = append(confirmed, failure)
		}
	}
	g.blame(r.destination, confirmed)
	for _, c := range g.balancer.recordSuccess(r, m) {
		g.checks.add(c)
	}
	r.selection = selection{destination: r.destination} // a tunnel may stay open for hours
}

// recordTunnelEnd notes whether a finished tunnel carried an answer from the site.
func (g *Gateway) recordTunnelEnd(r *request) {
	if !r.protocol.isTunnel() || r.result != resultOK || r.target.Port != tlsPort || r.sent.Load() == 0 {
		return
	}
	if m := r.exit.Load(); r.received.Load() == 0 {
		g.health.addSuspect(r.destination, suspect{member: m, empty: true})
	} else {
		g.blame(r.destination, g.health.recordSuccess(r.destination, m, proof{carriesData: true}))
	}
}

// blame counts failures to reach d against their upstreams, now that another has reached it.
func (g *Gateway) blame(d destination, failures []suspect) {
	for _, failure := range failures {
		if delay := g.health.strike(d, failure); delay > 0 {
			g.reportAvoidance(failure.member, d, delay)
		}
		if sites := failure.recordUnreached(d.site); sites != nil {
			g.eject(failure.member, &ejection{sites: sites}, "it fails several sites that other upstreams reach")
		}
	}
}

func (g *Gateway) reportAvoidance(m *member, d destination, delay time.Duration) {
	g.metrics.avoidances.Inc()
	g.log.Warn("avoiding an upstream for a site that others reach", slog.String("exit", m.name),
		slog.String("site", d.site), slog.Duration("backoff", delay))
}
