// Package sitesapi implements /v1/sites and /v1/requests on top of the gateways' statistics.
package sitesapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/peers"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// rowsPerRowShown widens the limit that each gateway gets. A row's sum lacks the gateways at which the row is
// beyond that limit, but asking for all rows would cost megabytes for each refresh of the page.
const rowsPerRowShown = 4

// Handler serves the statistics of this process's gateway and of its peers.
type Handler struct {
	Gateway Gateway                                // nil if the process has none
	Prices  func(context.Context) price.ByProvider // must return promptly without Temporal
	// Name and ID are those of Gateway; see peers.Answer.
	Name, ID string
	Started  time.Time // of Gateway
	// Peers asks the gateways of other processes. It is nil if none is configured, and on a gateway's port.
	Peers *peers.Client
}

// HasGateways reports whether there is a gateway to ask. If not, the other methods return an error.
func (h *Handler) HasGateways() bool { return h.Gateway != nil || h.Peers != nil }

// ListSites returns the traffic per site, exit and token.
func (h *Handler) ListSites(
	ctx context.Context, r openapi.ListSitesRequestObject,
) (openapi.ListSitesResponseObject, error) {
	s, err := h.Statistics(ctx, r.Params)
	return openapi.ListSites200JSONResponse(s), err
}

// ListRequests returns the latest requests.
func (h *Handler) ListRequests(
	ctx context.Context, r openapi.ListRequestsRequestObject,
) (openapi.ListRequestsResponseObject, error) {
	list, err := h.Requests(ctx, r.Params)
	return openapi.ListRequests200JSONResponse(list), err
}

// UnpauseSite lifts the pause of a site.
func (h *Handler) UnpauseSite(
	ctx context.Context, r openapi.UnpauseSiteRequestObject,
) (openapi.UnpauseSiteResponseObject, error) {
	result, err := h.Unpause(ctx, *r.Body)
	return openapi.UnpauseSite200JSONResponse(result), err
}

// Statistics returns the traffic of all gateways that the request's token may see.
func (h *Handler) Statistics(ctx context.Context, p openapi.ListSitesParams) (v1.Statistics, error) {
	q, err := parseQuery(p)
	if err != nil {
		return v1.Statistics{}, err
	}
	if h.Peers == nil {
		s, err := h.localStatistics(ctx, p)
		s.Gateways = []v1.Gateway{{Name: h.Name}}
		return s, err
	}

	p.Limit = min(q.Limit*rowsPerRowShown, traffictext.MaxLimit)
	own, err := h.localStatistics(ctx, p)
	answers, err := ownAnswer(h, own, err)
	if err != nil {
		return v1.Statistics{}, err
	}
	query := url.Values{"site": {p.Site}, "proxy": {p.Proxy}, "order": {p.Order}, "limit": {strconv.Itoa(p.Limit)}}
	token := onlyTokenOf(access.Of(ctx))
	for _, answer := range peers.Get[v1.Statistics](ctx, h.Peers, pathWith(request.SitesPath, query)) {
		if answer.Err == nil {
			answer.Err = checkAnswer(!answer.Value.Since.IsZero(), answer.Value.Token, token)
		}
		answers = append(answers, answer)
	}
	s := mergeStatistics(valuesOf(answers), q.Order, q.Limit)
	s.Since = cmp.Or(s.Since, time.Now().UTC()) // if no gateway answered
	s.Token = token
	s.Gateways = gatewaysOf(answers)
	return s, nil
}

// Requests returns the latest requests of all gateways that the request's token may see.
func (h *Handler) Requests(ctx context.Context, p openapi.ListRequestsParams) (v1.GatewayRequestList, error) {
	after, err := parseCursor(p.After)
	if err != nil {
		return v1.GatewayRequestList{}, err
	}
	ownParams := p
	ownParams.After = after.of(h.ID)
	own, err := h.localRequests(ctx, ownParams)
	own.Cursor = cursor{{id: h.ID, position: own.Cursor}}.String()
	if h.Peers == nil {
		restarted := len(after) > 0 && !after.has(h.ID)
		own.Missed = own.Missed || restarted
		own.Gateways = []v1.Gateway{{Name: h.Name}}
		return own, err
	}

	answers, err := ownAnswer(h, own, err)
	if err != nil {
		return v1.GatewayRequestList{}, err
	}
	limit := cmp.Or(p.Limit, requestlog.Size)
	query := url.Values{
		"site": {p.Site}, "failed": {strconv.FormatBool(p.Failed)}, "after": {p.After}, "limit": {strconv.Itoa(limit)},
	}
	token := onlyTokenOf(access.Of(ctx))
	for _, answer := range peers.Get[v1.GatewayRequestList](ctx, h.Peers, pathWith(request.RequestsPath, query)) {
		if answer.Err == nil {
			next, _ := parseCursor(answer.Value.Cursor) // an invalid one has no position
			answer.Err = checkAnswer(next.has(answer.ID), answer.Value.Token, token)
		}
		answers = append(answers, answer)
	}
	list := mergeRequests(answers, after, limit)
	list.Token = token
	list.Gateways = gatewaysOf(answers)
	return list, nil
}

// Unpause lifts the pause of a site on all gateways. The caller has checked the scope.
func (h *Handler) Unpause(ctx context.Context, s v1.SiteSelector) (v1.Unpaused, error) {
	own, err := h.localUnpause(ctx, s)
	if h.Peers == nil {
		own.Gateways = []v1.Gateway{{Name: h.Name}}
		return own, err
	}

	answers, err := ownAnswer(h, own, err)
	if err != nil {
		return v1.Unpaused{}, err
	}
	body, err := json.Marshal(s)
	if err != nil {
		return v1.Unpaused{}, err
	}
	for _, answer := range peers.Post[v1.Unpaused](ctx, h.Peers, request.SitesPath+"/unpause", body) {
		if answer.Err == nil && answer.Value.Site == "" {
			answer.Err = peerlist.ErrWrongAnswer
		}
		answers = append(answers, answer)
	}
	result := mergeUnpaused(valuesOf(answers))
	result.Site = cmp.Or(result.Site, s.Site)
	result.Gateways = gatewaysOf(answers)
	return result, nil
}
