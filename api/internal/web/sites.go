package web

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

var sitesParameters = []string{"site", "order", "limit", "live", "done"}

// showSites needs the fleet view only for its links, so it works while Temporal is down.
func (h *Handler) showSites(c *echo.Context) error {
	query := maps.Clone(c.QueryParams())
	query.Del("done")                            // links and refreshes must not repeat the notice
	limit, _ := strconv.Atoi(query.Get("limit")) // CheckParameters has validated it; 0 if absent
	if query.Get("site") != "" {                 // its page lists every exit
		limit = max(limit, traffictext.MaxLimit)
	}
	in := page.SitesInput{
		Viewer: h.viewer(c), Query: query, Limit: cmp.Or(limit, traffictext.DefaultLimit), Done: c.QueryParam("done"),
	}
	var err error
	in.Statistics, err = h.Sites.Statistics(c.Request().Context(),
		openapi.ListSitesParams{Site: query.Get("site"), Order: query.Get("order"), Limit: in.Limit})
	if err != nil {
		return err
	}
	in.Now = h.Clock.Now()
	in.Proxies = h.knownProxies(c.Request().Context())
	return render(c, http.StatusOK, page.NewSites(in))
}

// knownProxies is empty while the fleet view is unavailable, as the proxies' pages then are.
func (h *Handler) knownProxies(ctx context.Context) page.KnownProxies {
	state, err := h.Current()
	if err != nil {
		return nil
	}
	known := page.KnownProxies{}
	grant := access.Of(ctx)
	for _, p := range state.Proxies {
		if m := p.Metadata; grant.Sees(m.Namespace, m.Labels) {
			known[m.Namespace+"/"+m.Name] = true
		}
	}
	return known
}

// trafficPanel returns the statistics for a page that is useful without them, or else a note that says
// why there are none. Both are empty if there is no gateway.
func (h *Handler) trafficPanel(c *echo.Context, p openapi.ListSitesParams) (_ v1.Statistics, note string) {
	if !h.Sites.HasGateways() {
		return v1.Statistics{}, ""
	}
	statistics, err := h.Sites.Statistics(c.Request().Context(), p)
	if err != nil {
		return v1.Statistics{}, "The traffic could not be loaded: " + problem.From(c, err).Detail() + "."
	}
	return statistics, ""
}

func (h *Handler) submitUnpause(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	result, err := h.Sites.Unpause(c.Request().Context(), v1.SiteSelector{Site: form.Get("site")})
	if err != nil {
		return err
	}

	wasPaused := !result.PausedUntil.IsZero() || result.Exits > 0
	wasSlowed := result.SpacingSeconds > 0 || result.SlowedExits > 0
	query := url.Values{"done": {"unpause"}}
	switch {
	case slices.ContainsFunc(result.Gateways, func(g v1.Gateway) bool { return g.Error != "" }):
		query.Set("done", "unpause-partial")
	case wasPaused && wasSlowed:
		query.Set("done", "unpause-both")
	case wasSlowed:
		query.Set("done", "unpause-slowdown")
	case !wasPaused:
		query.Set("done", "unpause-nothing")
	}

	// The form only chooses among our own pages, so it cannot redirect elsewhere.
	path := sitesRoute
	switch form.Get("back") {
	case fleetRoute:
		path = fleetRoute
	case sitesRoute:
	default:
		query.Set("site", result.Site)
	}
	return c.Redirect(http.StatusSeeOther, path+"?"+query.Encode())
}
