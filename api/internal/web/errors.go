package web

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/response"
)

// IsPage reports whether a route belongs to the web UI.
func IsPage(route string) bool {
	switch route {
	case fleetRoute, newPoolRoute, fillPoolRoute, assetRoute, page.LiftPath, sitesRoute, unpauseRoute, requestsRoute:
		return true
	default:
		return strings.HasPrefix(route, proxyRoute) || strings.HasPrefix(route, poolRoute)
	}
}

// wantsPage reports whether a request should get its error as HTML. The API's paths always answer with JSON, because
// some HTTP clients, such as Java's, accept text/html by default.
func wantsPage(c *echo.Context) bool {
	if IsPage(c.Path()) {
		return true
	}
	r := c.Request()
	isAPI := strings.HasPrefix(r.URL.Path, "/v1/") || strings.HasPrefix(r.URL.Path, "/codec/") ||
		c.Path() == "/healthz" || c.Path() == "/readyz"
	isBrowser := strings.Contains(r.Header.Get(echo.HeaderAccept), echo.MIMETextHTML)
	return isBrowser && !isAPI
}

// RenderErrors is middleware that renders a browser's errors as HTML.
func (h *Handler) RenderErrors(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		err := next(c)
		if err == nil || !wantsPage(c) || response.Of(c).Committed {
			return err
		}
		p := problem.Record(c, err)
		header := c.Response().Header()
		sorry := page.NewSorry(h.viewer(c), p.Kind.Status, p.Kind.Title, p.Detail())
		switch {
		case p.Kind == problem.Unauthenticated && h.LoginRequired:
			header.Set("HX-Refresh", "true") // makes an open page show the login form
			return auth.ShowLogin(c)
		case p.Kind == problem.Forbidden && auth.Identity(c) == nil:
			return auth.ShowRefusal(c, sorry.Detail)
		case p.Kind == problem.NoSuchRoute:
			sorry = page.NewNoSuchPage(h.viewer(c))
		case errors.Is(err, fleet.ErrNotFound) && followsDelete(c):
			sorry = page.NewGone(h.viewer(c), c.Param("namespace"), c.Param("name"))
		case p.Kind.Status == http.StatusServiceUnavailable && c.Request().Method == http.MethodGet:
			header.Set("Refresh", header.Get(echo.HeaderRetryAfter)) // so that the error does not outlast the outage
		}
		return render(c, p.Kind.Status, sorry)
	}
}

// followsDelete reports whether a request is a form that deletes, or the page to which that form leads.
func followsDelete(c *echo.Context) bool {
	if r := c.Request(); r.Method == http.MethodPost {
		return strings.HasSuffix(r.URL.Path, "/delete")
	}
	return c.QueryParam("done") == "delete"
}

// rejected returns a form's errors for display. The first gives the status, and goes to the request and audit logs.
func rejected(c *echo.Context, form url.Values, errs ...error) (status int, s page.Submission) {
	s.Values = form
	for _, err := range errs {
		p := problem.From(c, err)
		s.Errors = append(s.Errors, page.FormError{Field: p.Field, Text: p.Detail()})
	}
	return problem.Record(c, errs[0]).Kind.Status, s
}

// showAgain answers an action that has failed with its form, unless no second attempt could succeed.
func showAgain(c *echo.Context, ask page.Ask, form url.Values, err error) error {
	switch problem.From(c, err).Kind.Status {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound:
		return err
	default:
		status, s := rejected(c, form, err)
		return render(c, status, ask.Rejected(s))
	}
}
