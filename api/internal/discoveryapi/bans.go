package discoveryapi

import (
	"context"
	"log/slog"
	"slices"

	"github.com/egressfleet/egressfleet/api/internal/middleware"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/policy/banlist"
)

// ListBans returns the bans that this process applies.
func (h *Handler) ListBans(
	ctx context.Context, r openapi.ListBansRequestObject,
) (openapi.ListBansResponseObject, error) {
	p := r.Params
	s, err := parseBanSelector(v1.BanSelector{
		Domain: p.Domain, Exit: p.Exit, Namespace: p.Namespace, Pool: p.Pool, Proxy: p.Proxy,
	})
	if err != nil {
		return nil, err
	}
	list, err := h.VisibleBans(ctx, s)
	return openapi.ListBans200JSONResponse(list), err
}

// LiftBans ends the selected bans of one site.
func (h *Handler) LiftBans(
	ctx context.Context, r openapi.LiftBansRequestObject,
) (openapi.LiftBansResponseObject, error) {
	lifted, err := h.Lift(ctx, *r.Body)
	return openapi.LiftBans200JSONResponse(lifted), err
}

// Lift is LiftBans for the page. The caller must check the token's scope.
func (h *Handler) Lift(ctx context.Context, s v1.BanSelector) (lifted v1.LiftedBans, err error) {
	if s.Domain == "" {
		return lifted, &v1.FieldError{Field: "domain", Problem: "is required; give the domain of the ban"}
	}
	if s, err = parseBanSelector(s); err != nil {
		return lifted, err
	}
	middleware.Audit(ctx, slog.String("domain", s.Domain))
	h.Bans.Load(ctx) // another process may have taken a report since the last poll
	list, err := h.VisibleBans(ctx, s)
	if err != nil {
		return lifted, err
	}
	if list.Stale && len(list.Items) == 0 {
		return lifted, problem.Unavailable.New("no known ban matches, but the list could not be refreshed; try again")
	}
	if lifted, err = h.Bans.Lift(ctx, list.Items); err != nil {
		return lifted, problem.Unavailable.New(
			"Temporal did not confirm the lift, so this process keeps the bans; it is safe to retry")
	}
	exits := make([]string, len(lifted.Items))
	for i, b := range lifted.Items {
		exits[i] = b.Exit
	}
	middleware.Audit(ctx, slog.Any("exits", exits))
	return lifted, nil
}

// VisibleBans returns the selected bans of the exits and the sites that the token may see. Only an unrestricted
// token sees the ban of an address that no proxy has any more.
func (h *Handler) VisibleBans(ctx context.Context, s v1.BanSelector) (v1.BanList, error) {
	if !h.Bans.Known() {
		return v1.BanList{}, problem.DiscoveryUnknown.New("the ban list has not loaded yet; it needs Temporal and a worker")
	}
	if h.View != nil && !h.View.Loaded() {
		return v1.BanList{}, problem.DiscoveryUnknown.New("the proxy list has not loaded yet")
	}
	state, err := h.reportState()
	if err != nil {
		return v1.BanList{}, err
	}
	grant, list := access.Of(ctx), h.Bans.List()
	proxies := slices.DeleteFunc(slices.Clone(state.Proxies), func(p *v1.Proxy) bool {
		return !grant.Sees(p.Metadata.Namespace, p.Metadata.Labels)
	})
	list.Items, list.Stale = banlist.Select(list.Items, proxies, s), list.Stale || state.Stale
	list.Items = slices.DeleteFunc(list.Items, func(b v1.Ban) bool { return !grant.SeesSite(b.Domain) })
	if grant.Restricted() && len(list.Items) > 0 {
		entries := h.visibleEntries(grant)
		list.Items = slices.DeleteFunc(list.Items, func(b v1.Ban) bool { return len(b.Proxies) == 0 && !entries[b.Exit] })
	}
	return list, nil
}

// visibleEntries returns the IDs of the list entries that a restricted token may see.
func (h *Handler) visibleEntries(grant *access.Grant) map[string]bool {
	ids := map[string]bool{}
	if h.List != nil {
		for _, e := range h.List.Entries() {
			if h.List.Allows(grant, e.Labels) {
				ids[e.ID] = true
			}
		}
	}
	return ids
}

// parseBanSelector validates s, and spells its domain as bans do.
func parseBanSelector(s v1.BanSelector) (_ v1.BanSelector, err error) {
	if s.Domain != "" {
		if s.Domain, err = feedback.Domain("domain", s.Domain); err != nil {
			return s, err
		}
	}
	if s.Exit != "" && !parseIP(s.Exit).IsValid() && !staticID.MatchString(s.Exit) {
		return s, &v1.FieldError{
			Field: "exit", Value: lookupKey(s.Exit), Problem: "is neither an IP address nor the ID of a list entry",
		}
	}
	for _, f := range [][2]string{{"namespace", s.Namespace}, {"pool", s.Pool}, {"proxy", s.Proxy}} {
		if f[1] != "" && !v1.IsName(f[1]) {
			return s, &v1.FieldError{Field: f[0], Value: lookupKey(f[1]), Problem: "is not a name; use a DNS label"}
		}
	}
	return s, nil
}
