package sitesapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/api/internal/middleware"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// Gateway is the part of *gateway.Gateway that keeps statistics, the latest requests and pauses.
type Gateway interface {
	Statistics(q sitestats.Query) v1.Statistics
	CountReport(grant *access.Grant, domain, exit string, kind v1.ReportKind)
	Requests(q requestlog.Query) (v1.GatewayRequestList, error)
	Unpause(host string) v1.Unpaused
}

// localStatistics returns the traffic of this process's gateway that the request's token may see.
func (h *Handler) localStatistics(ctx context.Context, p openapi.ListSitesParams) (v1.Statistics, error) {
	q, err := parseQuery(p)
	if err != nil {
		return v1.Statistics{}, err
	}
	if h.Gateway == nil {
		return v1.Statistics{}, problem.NoGateway.New("this process has no gateway, and each gateway keeps its own " +
			`statistics; ask a gateway's port, as in "egressfleet top --api HOST:8888"`)
	}
	q.Grant = access.Of(ctx)
	q.Token = onlyTokenOf(q.Grant)
	prices := h.Prices(ctx)
	q.Price = prices.Traffic
	s := h.Gateway.Statistics(q)
	s.Token = q.Token
	for i, budget := range s.Budgets {
		if budget.Provider != "" {
			s.Budgets[i].Cost, _ = prices.Traffic(map[string]int64{budget.Provider: budget.UsedBytes})
		}
	}
	return s, nil
}

// localRequests returns the latest requests of this process's gateway that the request's token may see.
func (h *Handler) localRequests(ctx context.Context, p openapi.ListRequestsParams) (v1.GatewayRequestList, error) {
	q, err := parseRequestsQuery(p)
	if err != nil {
		return v1.GatewayRequestList{}, err
	}
	if h.Gateway == nil {
		return v1.GatewayRequestList{}, problem.NoGateway.New("this process has no gateway, and each gateway keeps its " +
			`own requests; ask a gateway's port, as in "egressfleet requests --api HOST:8888"`)
	}
	q.Token = onlyTokenOf(access.Of(ctx))
	list, err := h.Gateway.Requests(q)
	list.Since = h.Started.UTC()
	if errors.Is(err, requestlog.ErrCursor) {
		return list, &v1.FieldError{
			Field: "after", Value: p.After, Problem: "is not a cursor; use the cursor of an earlier response",
		}
	}
	return list, err
}

// localUnpause lifts a site's pause in this process's gateway.
func (h *Handler) localUnpause(ctx context.Context, s v1.SiteSelector) (v1.Unpaused, error) {
	host, err := checkUnpause(ctx, s)
	if err != nil {
		return v1.Unpaused{}, err
	}
	if h.Gateway == nil {
		return v1.Unpaused{}, problem.NoGateway.New("this process has no gateway; ask a gateway's port, " +
			`as in "egressfleet unpause SITE --api HOST:8888"`)
	}
	return h.Gateway.Unpause(host), nil
}

// checkUnpause returns the host that s names if the request's token may lift its pause. It adds the host to the
// audit line, also that of a refusal.
func checkUnpause(ctx context.Context, s v1.SiteSelector) (host string, err error) {
	if s.Site == "" {
		return "", &v1.FieldError{Field: "site", Problem: "is required; give a host such as www.example.com"}
	}
	host, err = parseSite(s.Site)
	if err != nil {
		return "", err
	}
	middleware.Audit(ctx, slog.String("site", host))
	if grant := access.Of(ctx); grant.Restricted() {
		return "", problem.Forbidden.New("token " + grant.Name + " is restricted, and a pause holds back every token; " +
			"use a token without namespaces or labels")
	}
	if grant := access.Of(ctx); !grant.AllowsSite(host) {
		return "", problem.Forbidden.New(host + " is not among the sites of the token " + grant.Name +
			"; add it to the token's sites, or use another token")
	}
	return host, nil
}

// onlyTokenOf returns the name of a token that may see only its own traffic, or else "".
func onlyTokenOf(grant *access.Grant) string {
	if !grant.SeesEverything() || !grant.May(access.ScopeRead) {
		return grant.Name
	}
	return ""
}

var orders = map[string]sitestats.Order{
	"": sitestats.ByFailures, "failures": sitestats.ByFailures,
	"requests": sitestats.ByRequests, "bytes": sitestats.ByBytes,
}

func parseQuery(p openapi.ListSitesParams) (q sitestats.Query, err error) {
	order, ok := orders[p.Order]
	if !ok {
		return q, request.NotOneOf("order", p.Order, traffictext.Orders())
	}
	if err := checkLimit(p.Limit, traffictext.MaxLimit); err != nil {
		return q, err
	}
	namespace, name, _ := strings.Cut(p.Proxy, "/")
	isProxy := v1.IsName(namespace) && v1.IsName(name)
	if p.Proxy != "" && !isProxy {
		return q, &v1.FieldError{Field: "proxy", Value: p.Proxy, Problem: "is not a namespace/name such as default/paris-1"}
	}
	q = sitestats.Query{Proxy: p.Proxy, Order: order, Limit: cmp.Or(p.Limit, traffictext.DefaultLimit)}
	q.Site, err = parseSite(p.Site)
	return q, err
}

func parseRequestsQuery(p openapi.ListRequestsParams) (q requestlog.Query, err error) {
	if err := checkLimit(p.Limit, requestlog.Size); err != nil {
		return q, err
	}
	q = requestlog.Query{Failed: p.Failed, After: p.After, Limit: p.Limit}
	q.Site, err = parseSite(p.Site)
	return q, err
}

func checkLimit(limit, most int) error {
	if limit < 0 || limit > most {
		return &v1.FieldError{
			Field: "limit", Value: strconv.Itoa(limit), Problem: fmt.Sprintf("is out of range; use 1 to %d", most),
		}
	}
	return nil
}

// parseSite normalises a host. An empty one stays empty.
func parseSite(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	host, err := hostname.Parse(text)
	if err != nil {
		return "", &v1.FieldError{Field: "site", Value: text, Problem: "is not a host name such as www.example.com"}
	}
	return host.Name, nil
}
