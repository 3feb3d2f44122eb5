package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const (
	pageSize      = 100
	maxErrorRunes = 300
)

var fleetParameters = append([]string{"q", "namespace", "live", "done"}, rest.ListParameters...)

func (h *Handler) showFleet(c *echo.Context) error {
	query, canonicalURL := page.Clean(c.QueryParams())
	switch {
	case isRefresh(c):
		c.Response().Header().Set("HX-Replace-Url", canonicalURL)
	case len(query) != len(c.QueryParams()): // forms submit their empty fields too
		return c.Redirect(http.StatusSeeOther, canonicalURL)
	}
	ctx := c.Request().Context()
	h.CatchUpIfEmpty(ctx)
	query.Del("done") // links and refreshes must not repeat the notice
	var in page.FleetInput
	err := request.CheckQuery(c.Request().URL, fleetParameters)
	if err == nil {
		in, err = h.table(c, query)
	}
	code := http.StatusOK
	if isAboutInput(err, "labels", "region", "reason") {
		var filter page.Submission
		code, filter = rejected(c, query, err)
		in, err = h.table(c, withoutFilter(query))
		in.Rejected = filter
	}
	if err != nil {
		return err
	}

	in.Viewer = h.viewer(c)
	in.Workflow = h.WorkflowURL
	in.Done = c.QueryParam("done")
	in.Gateway.URL = h.gatewayURL(c)
	in.Pools = h.poolsPanel(ctx)
	if in.NoProxies == "" { // the bans need that list too
		in.Bans = h.bansPanel(c, v1.BanSelector{})
	}

	// Each of these may wait for a Temporal or a gateway that hangs. The waits must not add up.
	var wg sync.WaitGroup
	wg.Go(func() { in.Orphans = h.orphansPanel(ctx, in.Now) })
	wg.Go(func() {
		in.Providers = h.providersPanel(ctx, in.Now)
		in.Prices = h.REST.Prices(ctx)
	})
	if h.Status != nil {
		in.ProblemsChecked = true
		wg.Go(func() {
			status := h.Status(ctx)
			in.Problems = status.Problems
			in.Unchecked = status.Unchecked
			in.Runs = status.Runs
		})
	}
	in.Traffic, in.Gateway.Note = h.trafficPanel(c, openapi.ListSitesParams{})
	wg.Wait()
	return render(c, code, page.NewFleet(in))
}

// table reads the fleet view, so refreshing it puts no load on Temporal.
func (h *Handler) table(c *echo.Context, query url.Values) (in page.FleetInput, err error) {
	q := rest.ListQuery{
		Labels: query.Get("labels"), Provider: query.Get("provider"), Region: query.Get("region"),
		Phase: query.Get("phase"), Health: query.Get("health"), Reason: query.Get("reason"),
		Pool: query.Get("pool"), Continue: query.Get("continue"), Limit: pageSize,
	}
	match, err := q.Matcher()
	if err != nil {
		return in, err
	}
	after, err := q.After()
	if err != nil {
		return in, err
	}

	in = page.FleetInput{Now: h.Clock.Now(), Query: query}
	state, err := h.Current()
	if state.Snapshot != nil { // also if the proxies are too old to show, because the Pools still are shown
		in.AsOf = state.At
		in.Stale = state.Stale
	}
	if err != nil { // the problems and the traffic matter most during an outage
		in.NoProxies = "The proxies cannot be shown: " + problem.From(c, err).Detail() + "."
		return in, nil
	}

	var matching []v1.Proxy
	grant, namespace := access.Of(c.Request().Context()), query.Get("namespace")
	for _, shared := range state.Proxies {
		if !grant.Sees(shared.Metadata.Namespace, shared.Metadata.Labels) {
			continue
		}
		p := *shared
		p.Spec = p.Spec.Redacted()
		in.All = append(in.All, p)
		if (namespace == "" || namespace == p.Metadata.Namespace) && match(p) && page.Matches(p, query.Get("q")) {
			matching = append(matching, p)
		}
	}

	list := q.Page(matching, after)
	in.Found, in.Items, in.Continue = len(matching), list.Items, list.Continue
	return in, nil
}

func (h *Handler) providersPanel(ctx context.Context, now time.Time) page.Providers {
	list, ok := h.REST.Providers(ctx)
	if !ok {
		return page.Providers{ProvidersNote: "This process has no providers file."}
	}
	return page.NewProviders(now, list)
}

func (h *Handler) orphansPanel(ctx context.Context, now time.Time) page.Orphans {
	if access.Of(ctx).Restricted() {
		return page.Orphans{OrphansNote: "Hidden because your token is restricted to part of the fleet."}
	}
	switch last, err := h.Collection.Get(ctx); {
	case errors.Is(err, fleet.ErrNoSchedule):
		return page.Orphans{OrphansNote: "No worker has created the schedule yet."}
	case err != nil:
		reason := plaintext.TruncateRunes(err.Error(), maxErrorRunes)
		return page.Orphans{OrphansNote: "The last run could not be loaded: " + reason}
	default:
		return page.NewOrphans(now, last)
	}
}
