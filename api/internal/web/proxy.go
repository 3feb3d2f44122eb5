package web

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// timelineTimeout is short because the timeline needs a worker, and the rest of the page does not.
const timelineTimeout = 3 * time.Second

func (h *Handler) showProxy(c *echo.Context) error {
	ctx, namespace, name := c.Request().Context(), c.Param("namespace"), c.Param("name")
	p, err := h.REST.Get(ctx, namespace, name)
	if err != nil {
		return err
	}
	in := page.ProxyInput{
		Viewer: h.viewer(c), Now: h.Clock.Now(), Proxy: p, Workflow: h.WorkflowURL,
		Done: c.QueryParam("done"), IsRefresh: isRefresh(c), Key: rand.Text(),
		Bans: h.bansPanel(c, v1.BanSelector{Namespace: namespace, Proxy: name}),
	}
	if list, ok := h.REST.Providers(ctx); ok {
		in.Providers = list.Items
	}
	in.Traffic, in.NoTraffic = h.trafficPanel(c, openapi.ListSitesParams{Proxy: namespace + "/" + name})
	ctx, cancel := context.WithTimeout(ctx, timelineTimeout)
	defer cancel()
	if in.Events, err = h.Fleet.Timeline(ctx, namespace, name); err != nil {
		in.NoEvents = "The timeline could not be loaded: " + problem.From(c, err).Detail() + "."
	}
	return render(c, http.StatusOK, page.NewProxy(in))
}

func (h *Handler) confirmAction(c *echo.Context) error {
	namespace, name := c.Param("namespace"), c.Param("name")
	if _, err := h.REST.Get(c.Request().Context(), namespace, name); err != nil {
		return err
	}
	view, ok := page.NewAsk(h.viewer(c), namespace, name, c.Param("action"), rand.Text())
	if !ok {
		return c.Redirect(http.StatusSeeOther, page.Path(namespace, name))
	}
	return render(c, http.StatusOK, view)
}

func (h *Handler) submitAction(c *echo.Context) error {
	form, err := parseForm(c)
	if err != nil {
		return err
	}
	namespace, name, action := c.Param("namespace"), c.Param("name"), c.Param("action")
	if err := h.runAction(c.Request().Context(), namespace, name, action, form); err != nil {
		ask, _ := page.NewAsk(h.viewer(c), namespace, name, action, rand.Text())
		return showAgain(c, ask, form, err)
	}
	return c.Redirect(http.StatusSeeOther, page.Path(namespace, name)+"?done="+action)
}

// runAction calls the REST operation that corresponds to a form.
func (h *Handler) runAction(ctx context.Context, namespace, name, action string, form url.Values) (err error) {
	why, key := &v1.Why{Reason: form.Get("reason")}, new(form.Get("key"))
	switch action {
	case "hold":
		_, err = h.REST.HoldProxy(ctx, openapi.HoldProxyRequestObject{
			Namespace: namespace, Name: name, Params: openapi.HoldProxyParams{IdempotencyKey: key},
			Body: &v1.Hold{Reason: why.Reason, For: v1.Duration(strings.TrimSpace(form.Get("for")))},
		})
	case "resume":
		_, err = h.REST.ResumeProxy(ctx, openapi.ResumeProxyRequestObject{
			Namespace: namespace, Name: name, Params: openapi.ResumeProxyParams{IdempotencyKey: key}, Body: why,
		})
	case "replace":
		_, err = h.REST.ReplaceProxy(ctx, openapi.ReplaceProxyRequestObject{
			Namespace: namespace, Name: name, Params: openapi.ReplaceProxyParams{IdempotencyKey: key}, Body: why,
		})
	case "retry":
		_, err = h.REST.RetryProxy(ctx, openapi.RetryProxyRequestObject{
			Namespace: namespace, Name: name, Params: openapi.RetryProxyParams{IdempotencyKey: key}, Body: why,
		})
	case "delete":
		if form.Get("sure") == "" {
			return problem.MissingParameter.ForField("sure", "", "is missing; use the confirmation page to delete a proxy")
		}
		_, err = h.REST.DeleteProxy(ctx, openapi.DeleteProxyRequestObject{
			Namespace: namespace, Name: name, Params: openapi.DeleteProxyParams{Reason: why.Reason},
		})
	default:
		err = echo.ErrNotFound
	}
	return err
}
