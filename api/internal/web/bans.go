package web

import (
	"context"
	"net/http"
	"regexp"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Bans lists and lifts the bans that the request's token may see.
type Bans interface {
	VisibleBans(ctx context.Context, s v1.BanSelector) (v1.BanList, error)
	Lift(ctx context.Context, s v1.BanSelector) (v1.LiftedBans, error)
}

// detailPage matches the pages, besides the fleet's, to which a lift may return.
var detailPage = regexp.MustCompile(`^/(pools|proxies)/[a-z0-9-]+/[a-z0-9-]+$`)

func (h *Handler) bansPanel(c *echo.Context, s v1.BanSelector) page.Bans {
	in := page.BansInput{Viewer: h.viewer(c), Now: h.Clock.Now(), Path: fleetRoute, Done: c.QueryParam("done")}
	switch {
	case s.Pool != "":
		in.Path = "/pools/" + s.Namespace + "/" + s.Pool
	case s.Proxy != "":
		in.Path = page.Path(s.Namespace, s.Proxy)
	}
	var err error
	if in.List, err = h.Bans.VisibleBans(c.Request().Context(), s); err != nil {
		in.Unavailable = "The bans could not be loaded: " + problem.From(c, err).Detail() + "."
	}
	return page.NewBans(in)
}

func (h *Handler) submitLift(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	if form.Get("exit") == "" {
		return problem.MissingParameter.ForField("exit", "", "is missing; use the button beside a ban")
	}
	lifted, err := h.Bans.Lift(c.Request().Context(), v1.BanSelector{Domain: form.Get("domain"), Exit: form.Get("exit")})
	if err != nil {
		return err
	}
	back, done := form.Get("back"), page.DoneLift
	if !detailPage.MatchString(back) {
		back = fleetRoute
	}
	switch {
	case len(lifted.Items) == 0:
		done = page.DoneLiftNothing
	case lifted.Pending:
		done = page.DoneLiftPending
	}
	return c.Redirect(http.StatusSeeOther, back+"?done="+done+"#bans")
}
