package web

import (
	"crypto/rand"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (h *Handler) submitScale(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	scale, err := page.ParseScale(form)
	if err == nil {
		_, err = h.REST.ScalePool(c.Request().Context(), openapi.ScalePoolRequestObject{
			Namespace: c.Param("namespace"), Name: c.Param("name"), Body: &scale,
			Params: openapi.ScalePoolParams{IdempotencyKey: new(form.Get("key"))},
		})
	}
	if err != nil {
		return showAgain(c, h.poolAsk(c, "scale"), form, err)
	}
	return redirectToPool(c, "scale")
}

func (h *Handler) confirmPoolAction(action string) echo.HandlerFunc {
	return func(c *echo.Context) error {
		p, err := h.REST.Pool(c.Request().Context(), c.Param("namespace"), c.Param("name"))
		if err != nil {
			return err
		}
		return render(c, http.StatusOK, h.poolAsk(c, action).Describing(p))
	}
}

func (h *Handler) submitRotate(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	if _, err = h.REST.RotatePool(c.Request().Context(), openapi.RotatePoolRequestObject{
		Namespace: c.Param("namespace"), Name: c.Param("name"), Body: &v1.Why{Reason: form.Get("reason")},
		Params: openapi.RotatePoolParams{IdempotencyKey: new(form.Get("key"))},
	}); err != nil {
		return showAgain(c, h.poolAsk(c, "rotate"), form, err)
	}
	return redirectToPool(c, "rotate")
}

func (h *Handler) submitPoolDelete(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	if form.Get("sure") == "" {
		return problem.MissingParameter.ForField("sure", "", "is missing; use the confirmation page to delete a Pool")
	}
	if _, err = h.REST.DeletePool(c.Request().Context(), openapi.DeletePoolRequestObject{
		Namespace: c.Param("namespace"), Name: c.Param("name"), Params: openapi.DeletePoolParams{Reason: form.Get("reason")},
	}); err != nil {
		return showAgain(c, h.poolAsk(c, "delete"), form, err)
	}
	return redirectToPool(c, "delete")
}

func (h *Handler) poolAsk(c *echo.Context, action string) page.Ask {
	return page.NewPoolAsk(h.viewer(c), c.Param("namespace"), c.Param("name"), action, rand.Text())
}

func redirectToPool(c *echo.Context, done string) error {
	path := page.PoolPath(c.Param("namespace"), c.Param("name"))
	if done != "" {
		path += "?done=" + done
	}
	return c.Redirect(http.StatusSeeOther, path)
}
