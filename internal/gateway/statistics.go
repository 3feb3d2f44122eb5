package gateway

import (
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// Statistics returns the traffic that this gateway has carried. q.Site may be any host of a site.
func (g *Gateway) Statistics(q sitestats.Query) sitestats.Report {
	if s, ok := g.admission.ParseSite(q.Site); ok {
		q.Site = s.Name
	}
	return g.stats.Report(q)
}

// CountReport adds a client's report to the statistics, which otherwise see no status inside a tunnel.
// exit is an egress IP or a list entry's ID, or empty if it is unknown.
func (g *Gateway) CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind) {
	s, ok := g.admission.ParseSite(domain)
	if outcome := outcomeOfReport(kind); ok && outcome != sitestats.NoOutcome {
		g.stats.Add(sitestats.Sample{
			Token: grant.Name, Site: s.Name, Exit: sitestats.Exit{ID: exit}, Outcome: outcome, Reported: true,
		})
	}
}

func outcomeOfResponse(rule *siterule.Rule, resp *http.Response) sitestats.Outcome {
	_, limited := admission.RateLimitOf(resp, time.Now())
	switch status := resp.StatusCode; {
	case rule.IsBan(status), status == http.StatusForbidden:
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
