package discoveryapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/discovery"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// ReportProxy records a client's report and picks another proxy for the same site. It works
// even before the stored bans have loaded.
func (h *Handler) ReportProxy(
	ctx context.Context, r openapi.ReportProxyRequestObject,
) (openapi.ReportProxyResponseObject, error) {
	p, report := r.Params, *r.Body
	if err := report.Validate(); err != nil {
		return nil, err
	}
	domain, err := feedback.Domain("domain", report.Domain)
	if err != nil {
		return nil, err
	}

	grant := access.Of(ctx)
	if !grant.AllowsSite(domain) { // bans and pauses hold back every token
		return nil, problem.Forbidden.ForField("domain", report.Domain,
			"is not among the sites of the token "+grant.Name+"; add it to the token's sites, or use another token")
	}

	f := filters{p.Namespace, p.Pool, p.Provider, p.Region, p.Zone, p.Labels, string(p.Healthy), domain}
	q, err := h.newQuery(ctx, queryKey{filters: f})
	if err != nil {
		return nil, err
	}
	state, err := h.reportState()
	if err != nil {
		return nil, err
	}

	report.Domain = domain
	// A site that refuses a signed request means the crawler, not the exit.
	isSigned := h.isSigned(grant, report)
	if isSigned && report.Kind.Bans() {
		report.Kind = v1.ReportDenied
	}

	resolver := exitResolver{handler: h, grant: grant, state: state, report: report, now: h.Clock.Now().UTC()}
	exit, err := resolver.resolve()
	if err != nil {
		return nil, err
	}

	blamed := exit
	if isSigned && report.Kind == v1.ReportRateLimited {
		blamed.EgressIP = "" // which pauses the whole site
	}
	result, err := h.record(grant, report, blamed)
	if err != nil {
		return nil, err
	}
	h.count(grant, report, exit)

	result.Version = v1.DiscoveryVersion
	result.GeneratedAt = state.At.UTC()
	result.Stale = state.Stale
	result.AgeSeconds = staleSeconds(state)

	// With an unknown exit, the pick could be the very proxy that was reported.
	// After a rate limit, another proxy would only bring the site the same load.
	offersAnother := !exit.unknown && report.Kind != v1.ReportRateLimited && !isSigned
	if grant.May(access.ScopeDiscovery) && offersAnother && state.Age <= maxAge {
		others := discovery.Part(state.Endpoints(), func(e v1.Endpoint) bool { return !exit.is(e) && q.match(e) })
		result.Proxy = discovery.Pick(others, report.Sticky)
	}
	return reportResponse{result, state.Age}, nil
}

// isSigned reports whether a report is about a signed request. Only a Proxy-Status says so for certain. Without one,
// the site's rule decides.
func (h *Handler) isSigned(grant *access.Grant, report v1.Report) bool {
	if parameters := gatewayParameters(report.Proxy); parameters != nil {
		_, signed := parameters["signed"]
		return signed
	}
	return h.Signs != nil && h.Signs(grant, report.Domain)
}

// reportState returns the state in which to look up an exit. On a gateway it may be empty.
func (h *Handler) reportState() (fleetview.State, error) {
	if !h.OnGateway {
		return h.Current()
	}
	if h.View != nil {
		if state, ok := h.View.Current(); ok {
			return state, nil
		}
	}
	return fleetview.State{Snapshot: &fleetview.Snapshot{At: h.Clock.Now()}, Stale: h.View != nil}, nil
}

func (h *Handler) record(grant *access.Grant, report v1.Report, exit reportedExit) (result v1.Reported, err error) {
	onlyForStatistics := report.Kind == v1.ReportDenied || report.Kind == v1.ReportSiteError
	if onlyForStatistics || report.Kind == v1.ReportRateLimited {
		h.Bans.Take(feedbackmsg.Report{Kind: report.Kind}) // without a proxy, it only counts in the metrics
	}
	switch {
	case onlyForStatistics:
		result.Counted = h.Statistics != nil
	case report.Kind == v1.ReportRateLimited: // the site wants fewer requests, whichever exit it told
		const day = 24 * 60 * 60 // far beyond a gateway's limit, and safe from overflow
		retryAfter := time.Duration(min(report.RetryAfter, day) * float64(time.Second))
		h.Bans.TakeRateLimit(
			feedback.RateLimit{Domain: report.Domain, Exit: exit.EgressIP, At: h.Clock.Now(), RetryAfter: retryAfter})
		result.Counted = true
	case exit.gone, exit.Name == "" && !report.Kind.Bans(): // timeouts count only against a proxy
	case !exit.unknown:
		result.Counted = true
		result.BannedUntil = h.Bans.Take(exit.Report)
	case h.Bans.ForwardSession(grant.Name, report.Sticky, report.Domain):
		result.Forwarded = true
	default:
		err = problem.NotFound.ForField("sticky", report.Sticky,
			"is not a session on this gateway; report to the gateway that served it, with the same token")
	}
	return result, err
}

// count adds an accepted report to the statistics.
func (h *Handler) count(grant *access.Grant, report v1.Report, exit reportedExit) {
	if h.Statistics == nil {
		return
	}
	if exit.gone { // the address may be that of its replacement, which is not to blame
		exit.EgressIP = ""
	}
	for range max(report.Count, 1) {
		h.Statistics.CountReport(grant, report.Domain, exit.EgressIP, report.Kind)
	}
}

type reportResponse struct {
	result v1.Reported
	age    time.Duration
}

func (r reportResponse) VisitReportProxyResponse(w http.ResponseWriter) error {
	writeHeader(w, echo.MIMEApplicationJSON, r.age)
	return json.NewEncoder(w).Encode(r.result)
}
