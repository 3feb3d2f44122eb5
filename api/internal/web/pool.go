package web

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

// poolsPanel reads the fleet view.
func (h *Handler) poolsPanel(ctx context.Context) page.PoolsInput {
	_, loaded := h.Pools()
	return page.PoolsInput{Loaded: loaded, Items: h.visiblePools(ctx)}
}

// visiblePools returns the Pools that the token may see. It is empty until they have been listed.
func (h *Handler) visiblePools(ctx context.Context) (visible []v1.Pool) {
	pools, _ := h.Pools()
	for _, p := range pools {
		if access.Of(ctx).Sees(p.Metadata.Namespace, p.Spec.Template.Labels) {
			visible = append(visible, p)
		}
	}
	return visible
}

func (h *Handler) showPool(c *echo.Context) error {
	ctx, namespace, name := c.Request().Context(), c.Param("namespace"), c.Param("name")
	p, err := h.REST.Pool(ctx, namespace, name)
	if err != nil {
		return err
	}
	in := page.PoolInput{
		Viewer: h.viewer(c), Now: h.Clock.Now(), Pool: p, Gateway: h.gatewayURL(c),
		Done: c.QueryParam("done"), IsRefresh: isRefresh(c), Key: rand.Text(), Prices: h.REST.Prices(ctx),
		Bans: h.bansPanel(c, v1.BanSelector{Namespace: namespace, Pool: name}),
	}
	if list, ok := h.REST.Providers(ctx); ok {
		in.Providers = list.Items
	}
	if h.PoolWorkflowURL != nil {
		in.WorkflowURL = h.PoolWorkflowURL(namespace, name)
	}
	if state, err := h.Current(); err != nil {
		in.NoMembers = "The members could not be loaded: " + problem.From(c, err).Detail() + "."
	} else {
		in.Members = visibleMembers(ctx, state.Proxies, namespace, name)
		if state.Stale {
			in.StaleSince = state.At
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timelineTimeout)
	defer cancel()
	if in.Events, err = h.REST.PoolTimeline(ctx, namespace, name); err != nil {
		in.NoEvents = "The timeline could not be loaded: " + problem.From(c, err).Detail() + "."
	}
	return render(c, http.StatusOK, page.NewPool(in))
}

// visibleMembers returns the members that the token may see, sorted by name.
func visibleMembers(ctx context.Context, proxies []*v1.Proxy, namespace, pool string) (members []v1.Proxy) {
	for _, p := range proxies {
		if m := p.Metadata; m.Namespace == namespace && m.Pool == pool && access.Of(ctx).Sees(namespace, m.Labels) {
			members = append(members, *p)
		}
	}
	slices.SortFunc(members, func(a, b v1.Proxy) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
	return members
}
