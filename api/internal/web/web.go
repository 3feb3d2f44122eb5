// Package web serves the HTML pages that package page renders, and the API documentation.
package web

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/response"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const (
	fleetRoute    = "/"
	proxyRoute    = "/proxies/:namespace/:name"
	poolRoute     = "/pools/:namespace/:name"
	newPoolRoute  = "/pools/new"
	fillPoolRoute = "/pools/fill"
	sitesRoute    = "/sites"
	unpauseRoute  = "/sites/unpause"
	requestsRoute = "/requests"
	assetRoute    = "/assets/:file"
)

// Fleet is the part of *fleet.Client that the pages call directly.
type Fleet interface {
	Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error)
	LastCollection(ctx context.Context) (v1.Collection, error)
}

// Handler serves the pages. Forms call the REST operations, so the same checks apply.
type Handler struct {
	Fleet         Fleet
	REST          *rest.Handler
	Collection    *rest.CollectionCache
	Bans          Bans
	Sites         *sitesapi.Handler
	Current       func() (fleetview.State, error)
	Clock         fleetview.Clock
	LoginRequired bool
	// Runs returns the runs that the request's token may see.
	Runs func(ctx context.Context) []v1.Run
	// CatchUpIfEmpty refreshes the fleet view if it has no proxy.
	CatchUpIfEmpty func(ctx context.Context)

	// The rest are optional.
	WorkflowURL, PoolWorkflowURL func(namespace, name string) string
	Pools                        func() ([]v1.Pool, bool) // see fleetview.View.Pools
	GatewayURL                   *url.URL
	Secrets                      *secrets.Store // those that the workers read
	// Status returns the fleet's status, as far as the request's token may see it.
	Status func(ctx context.Context) v1.FleetStatus
}

// Register adds the routes of the pages and of the API documentation.
func (h *Handler) Register(e *echo.Echo) {
	anyToken := auth.Require(access.ScopeDiscovery)
	read, write := auth.Require(access.ScopeRead), auth.Require(access.ScopeWrite)

	e.GET("/openapi.yaml", showOpenAPI, anyToken)
	e.GET("/docs", showDocs, anyToken)
	e.GET(assetRoute, showAsset, anyToken)
	e.GET(fleetRoute, h.showFleet, read)
	e.GET(sitesRoute, h.showSites, read, request.CheckParameters(sitesParameters))
	e.POST(unpauseRoute, h.submitUnpause, write, auth.RequireSameOrigin, request.CheckParameters(nil))
	e.GET(requestsRoute, h.showRequests, read, request.CheckParameters(requestsParameters))
	e.GET(proxyRoute, h.showProxy, read, request.CheckParameters([]string{"done"}))
	e.GET(proxyRoute+"/:action", h.confirmAction, write, request.CheckParameters(nil))
	e.POST(proxyRoute+"/:action", h.submitAction, write, auth.RequireSameOrigin, request.CheckParameters(nil))
	e.POST(page.LiftPath, h.submitLift, write, auth.RequireSameOrigin, request.CheckParameters(nil))

	e.GET(poolRoute, h.showPool, read, request.CheckParameters([]string{"done"}))
	e.GET(newPoolRoute, h.showPoolForm, write, request.CheckParameters([]string{"from"}))
	e.POST(newPoolRoute, h.submitPool, write, auth.RequireSameOrigin, request.CheckParameters(nil))
	e.GET(fillPoolRoute, h.showPoolForm, write, request.CheckParameters(nil))
	e.POST(fillPoolRoute, h.fillPoolForm, write, auth.RequireSameOrigin, request.CheckParameters(nil))

	// Each form has its own route, so that the audit log names the action.
	for route, form := range map[string]struct{ show, submit echo.HandlerFunc }{
		poolRoute + "/scale":  {func(c *echo.Context) error { return redirectToPool(c, "") }, h.submitScale},
		poolRoute + "/rotate": {h.confirmPoolAction("rotate"), h.submitRotate},
		poolRoute + "/delete": {h.confirmPoolAction("delete"), h.submitPoolDelete},
	} {
		e.GET(route, form.show, write, request.CheckParameters(nil))
		e.POST(route, form.submit, write, auth.RequireSameOrigin, request.CheckParameters(nil))
	}
}

// render buffers a page, so that a template error cannot produce a truncated 200.
func render(c *echo.Context, status int, view interface{ Write(w io.Writer) error }) error {
	var buf bytes.Buffer
	if err := view.Write(&buf); err != nil {
		return err
	}
	header := c.Response().Header()
	header.Set(echo.HeaderContentSecurityPolicy, page.ContentSecurityPolicy)
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	// With no-referrer, browsers would submit forms with "Origin: null".
	header.Set(echo.HeaderReferrerPolicy, "same-origin")
	return c.HTMLBlob(status, buf.Bytes())
}

// isRefresh reports whether an open page has sent the request, to update a part of itself.
func isRefresh(c *echo.Context) bool { return c.Request().Header.Get("HX-Request") != "" }

func parseForm(c *echo.Context) (url.Values, error) {
	r := c.Request()
	r.Body = http.MaxBytesReader(response.Of(c).ResponseWriter, r.Body, request.MaxFormBytes)
	if err := r.ParseForm(); err != nil {
		return nil, problem.MalformedRequest.New("the form is malformed or too large")
	}
	return r.PostForm, nil
}

func (h *Handler) viewer(c *echo.Context) page.Viewer {
	grant := auth.Identity(c)
	if grant == nil {
		return page.Viewer{}
	}
	return page.Viewer{
		Who: grant.Name, Known: h.LoginRequired, MayWrite: grant.May(access.ScopeWrite), Restricted: grant.Restricted(),
		SeesRun: len(h.Runs(c.Request().Context())) > 0,
	}
}

// showAsset serves a static file. Its URL includes a checksum, so it can be cached forever.
func showAsset(c *echo.Context) error {
	asset, ok := page.Assets()[c.Param("file")]
	if !ok {
		return echo.ErrNotFound
	}
	header := c.Response().Header()
	header.Set(echo.HeaderCacheControl, "private, max-age=31536000, immutable")
	header.Set(echo.HeaderContentSecurityPolicy, "default-src 'none'")
	return c.Blob(http.StatusOK, asset.Type, asset.Content)
}
