package web

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/request"
)

// requestRows is the default limit. It is small because the page is sent every five seconds.
const requestRows = 50

var requestsParameters = []string{"site", "failed", "limit", "live"}

// showRequests needs the fleet view only for its links, so it works while Temporal is down.
func (h *Handler) showRequests(c *echo.Context) error {
	query, _ := page.Clean(c.QueryParams())
	failed := cmp.Or(query.Get("failed"), "false")
	if failed != "true" && failed != "false" {
		return request.NotOneOf("failed", failed, []string{"true", "false"})
	}
	limit, _ := strconv.Atoi(query.Get("limit")) // CheckParameters has validated it; 0 if absent
	limit = cmp.Or(limit, requestRows)

	ctx := c.Request().Context()
	view := page.Requests{Viewer: h.viewer(c), Proxies: h.knownProxies(ctx), Query: query, Limit: limit}
	code := http.StatusOK
	list, err := h.Sites.Requests(ctx,
		openapi.ListRequestsParams{Site: query.Get("site"), Failed: failed == "true", Limit: limit})
	if isAboutInput(err, "site") {
		code, view.Rejected = rejected(c, query, err)
		view.Query = withoutFilter(query)
		list, err = h.Sites.Requests(ctx, openapi.ListRequestsParams{Limit: limit})
	}
	if err != nil {
		return err
	}
	view.List = list
	view.Now = h.Clock.Now()
	return render(c, code, view)
}
