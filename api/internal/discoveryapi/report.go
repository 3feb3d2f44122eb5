package discoveryapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/discovery"
	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/server/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleetview"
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
	match, err := h.matcher(ctx, filters{p.Namespace, p.Provider, p.Region, p.Zone, p.Labels, string(p.Healthy), domain})
	if err != nil {
		return nil, err
	}
	state, err := h.Current()
	if err != nil {
		return nil, err
	}
	proxy, err := findProxy(ctx, state, report.Proxy)
	if err != nil {
		return nil, err
	}
	reported, _ := v1.ReachableOf(*proxy) // a held proxy may still be in use
	current, err := hasEgressIP(reported, report.EgressIP)
	if err != nil {
		return nil, err
	}
	result := v1.Reported{
		Version: v1.DiscoveryVersion, GeneratedAt: state.At.UTC(), Stale: state.Stale, AgeSeconds: staleSeconds(state),
		Counted: current && proxy.Status.Serving(),
	}
	if result.Counted {
		result.BannedUntil = h.View.Bans().Take(fleet.FeedbackReport{
			Provider: reported.Provider, Namespace: reported.Namespace, Name: reported.Name, UID: reported.UID,
			MadeAt: proxy.Status.InstanceCreatedAt, EgressIP: egressIP(reported),
			Domain: domain, Kind: report.Kind, At: h.Clock.Now().UTC(),
		})
	}
	others := discovery.Part(state.Endpoints, func(e v1.Endpoint) bool {
		return (e.Namespace != reported.Namespace || e.Name != reported.Name) && match(e)
	})
	result.Proxy = discovery.Pick(others, report.Sticky)
	return reportResponse{result, state.Age}, nil
}

// findProxy resolves a URL, host:port or namespace/name to a proxy that the token may see.
func findProxy(ctx context.Context, state fleetview.State, ref string) (*v1.Proxy, error) {
	key := ref
	if _, authority, isURL := strings.Cut(ref, "://"); isURL {
		key = authority
		if u, err := url.Parse(ref); err == nil {
			key = u.Host
		}
	}
	if p := state.Lookup(key); p != nil && access.Of(ctx).Sees(p.Metadata.Namespace, p.Metadata.Labels) {
		return p, nil
	}
	if _, host, hasCredentials := strings.Cut(key, "@"); hasCredentials {
		key = host // keep them out of the response
	}
	return nil, problem.NotFound.ForField("proxy", key, "is not a known proxy; give its URL, host:port or namespace/name")
}

// hasEgressIP reports whether ip is empty or is e's egress IP. Any other address belongs to
// an earlier instance.
func hasEgressIP(e v1.Endpoint, ip string) (bool, error) {
	if ip == "" {
		return true, nil
	}
	reported, err := netip.ParseAddr(ip)
	if err != nil {
		return false, &v1.FieldError{Field: "egressIP", Value: ip, Problem: "is not an IP address"}
	}
	actual, err := netip.ParseAddr(egressIP(e))
	return err == nil && actual.Unmap() == reported.Unmap(), nil
}

type reportResponse struct {
	result v1.Reported
	age    time.Duration
}

func (r reportResponse) VisitReportProxyResponse(w http.ResponseWriter) error {
	writeHeader(w, echo.MIMEApplicationJSON, r.age)
	return json.NewEncoder(w).Encode(r.result)
}
