package gateway

import (
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// Statistics returns the traffic that this gateway has carried. q.Site may be any host of a site.
func (g *Gateway) Statistics(q sitestats.Query) sitestats.Report {
	if v, ok := g.visitDomain(q.Site); ok {
		q.Site = v.site
	}
	return g.stats.Report(q)
}

// CountReport adds a client's report to the statistics, which otherwise see no status inside a tunnel.
// exit is an egress IP or a list entry's ID, or empty if it is unknown.
func (g *Gateway) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	v, ok := g.visitDomain(domain)
	if outcome := outcomeOfReport(kind); ok && outcome != sitestats.NoOutcome {
		g.stats.Add(sitestats.Sample{
			Token: grant.Name, Site: v.site, Exit: sitestats.Exit{ID: exit}, Outcome: outcome, Reported: true,
		})
	}
}

// count adds s to the statistics as r's traffic through m, which may be nil.
func (g *Gateway) count(r *request, m *balancer.Candidate, s *sitestats.Sample) {
	s.Token, s.Site = r.grant.Name, r.visit.site
	if m != nil {
		s.Exit.ID = m.ExitID
	}
	if m != nil && m.Resource != nil {
		s.Exit.Proxy, s.Exit.Provider = m.Name, m.Resource.Spec.Provider
	}
	g.stats.Add(*s)
}

// countAttempt counts r's attempt through m. latency is 0 if it is not known.
func (g *Gateway) countAttempt(r *request, m *balancer.Candidate, outcome sitestats.Outcome, latency time.Duration) {
	g.count(r, m, &sitestats.Sample{Outcome: outcome, Latency: latency})
}

// flushBytes adds the bytes that r has moved since the last call. Doing that for each write would make
// all transfers share a lock. Calls for a request must not overlap.
func (g *Gateway) flushBytes(r *request) {
	m, sent, received := r.exit.Load(), r.sent.Load(), r.received.Load()
	if m == nil || sent == r.flushed.sent && received == r.flushed.received {
		return
	}
	g.count(r, m, &sitestats.Sample{Sent: sent - r.flushed.sent, Received: received - r.flushed.received})
	r.flushed.sent, r.flushed.received = sent, received
}

func (v *visit) outcomeOfResponse(resp *http.Response) sitestats.Outcome {
	_, limited := rateLimitOf(resp, time.Now())
	switch status := resp.StatusCode; {
	case v.rule.IsBan(status), status == http.StatusForbidden:
		return sitestats.Denied
	case limited:
		return sitestats.RateLimited
	case status >= http.StatusInternalServerError:
		return sitestats.SiteError
	default:
		return sitestats.OK
	}
}

// outcomeOfFailure leaves an unclear fault with the site, unless it has had the exit ejected.
func outcomeOfFailure(failure *proxyerr.Error, ejected bool) sitestats.Outcome {
	if ejected || failure.Fault == proxyerr.FaultUpstream || failure.IsRefusal() {
		return sitestats.ExitError
	}
	return sitestats.SiteError
}

func outcomeOfReport(kind v1.ReportKind) sitestats.Outcome {
	switch kind {
	case v1.ReportBanned, v1.ReportCaptcha, v1.ReportDenied:
		return sitestats.Denied
	case v1.ReportRateLimited:
		return sitestats.RateLimited
	case v1.ReportTimeout:
		return sitestats.SiteError
	default:
		return sitestats.NoOutcome
	}
}
