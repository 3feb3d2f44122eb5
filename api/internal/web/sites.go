package web

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/page"
	"github.com/egressfleet/egressfleet/api/server/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/traffictext"
)

var sitesParameters = []string{"site", "order", "limit", "live"}

// showSites does not read the fleet view, so it works while Temporal is down.
func (h *Handler) showSites(c echo.Context) error {
	query := c.QueryParams()
	limit, _ := strconv.Atoi(query.Get("limit")) // CheckParameters has validated it; 0 if absent
	in := page.SitesInput{Viewer: h.viewer(c), Query: query, Limit: cmp.Or(limit, traffictext.DefaultLimit)}
	var err error
	in.Statistics, err = h.Sites.Statistics(c.Request().Context(),
		openapi.ListSitesParams{Site: query.Get("site"), Order: query.Get("order"), Limit: in.Limit})
	if err != nil {
		return err
	}
	in.Now = h.Clock.Now()
	return render(c, http.StatusOK, page.NewSites(in))
}

// statistics returns those for the fleet's page, which are empty without a gateway.
func (h *Handler) statistics(ctx context.Context) (v1.Statistics, error) {
	if h.Sites.Gateway == nil {
		return v1.Statistics{}, nil
	}
	return h.Sites.Statistics(ctx, openapi.ListSitesParams{})
}
