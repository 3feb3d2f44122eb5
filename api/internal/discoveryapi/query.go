package discoveryapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/discovery"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/labelselector"
)

// filters holds the raw parameters that all discovery operations share.
type filters struct {
	namespace, pool, provider, region, zone, labels, healthy string
	site                                                     string // the "for" parameter
}

// queryKey holds everything in a request that affects the response body.
type queryKey struct {
	filters
	format  discovery.Format
	limit   int // 0 for no limit
	shuffle bool
	grant   *access.Grant // nil if unrestricted
}

// query is a validated request.
type query struct {
	queryKey
	filter discovery.Filter
	sender *access.Grant
	match  func(v1.Endpoint) bool
}

// parseQuery validates a request. One that filters by site gets a 503 until the bans have loaded.
func (h *Handler) parseQuery(ctx context.Context, key queryKey, formats ...discovery.Format) (q query, err error) {
	if key.site != "" {
		if key.site, err = feedback.Domain("for", key.site); err != nil {
			return q, err
		}
		if grant := access.Of(ctx); !grant.SeesSite(key.site) {
			return q, problem.Forbidden.New(key.site + " is not among the sites of the token " + grant.Name +
				"; add it to the token's sites, or omit the \"for\" parameter")
		}
		if !h.Bans.Known() {
			return q, problem.DiscoveryUnknown.New("the ban list has not loaded yet")
		}
	}
	key.format = cmp.Or(key.format, discovery.JSON)
	if !slices.Contains(formats, key.format) {
		return q, request.NotOneOf("format", string(key.format), formats)
	}
	if grant := access.Of(ctx); grant.Restricted() {
		key.grant = grant
	}
	return h.newQuery(ctx, key)
}

// newQuery combines the filters, the token's restrictions and the site's bans.
func (h *Handler) newQuery(ctx context.Context, key queryKey) (q query, err error) {
	f := key.filters
	filter := discovery.Filter{
		Namespace: f.namespace, Pool: f.pool, Provider: f.provider, Region: f.region, Zone: f.zone,
		Health: discovery.Health(f.healthy),
	}
	if f.healthy != "" && !slices.Contains(discovery.Healths(), filter.Health) {
		return q, request.NotOneOf("healthy", f.healthy, discovery.Healths())
	}
	if filter.Labels, err = labelselector.Parse(f.labels); err != nil {
		return q, err
	}
	grant, banned := access.Of(ctx), h.Bans.For(f.site)
	return query{key, filter, grant, func(e v1.Endpoint) bool {
		return filter.Keeps(e) && grant.Sees(e.Namespace, e.Labels) && (f.site == "" || !banned(egressIP(e)))
	}}, nil
}

// egressIP falls back to the proxy's own address until a probe has observed its egress IP.
func egressIP(e v1.Endpoint) string { return cmp.Or(e.EgressIP, e.IP) }

// render encodes the matching endpoints. A shuffled list has the ETag of the full, sorted
// list, so that conditional requests still work.
func (q query) render(state fleetview.State) (discovery.Document, error) {
	list := v1.Discovery{
		GeneratedAt: state.At, Stale: state.Stale, AgeSeconds: staleSeconds(state),
		Proxies: discovery.Part(state.Endpoints(), q.match),
	}
	if !q.shuffle {
		list.Proxies = discovery.First(list.Proxies, q.limit)
		return discovery.Render(q.format, list)
	}
	sorted, err := discovery.Render(q.format, list)
	if err != nil {
		return sorted, err
	}
	list.Proxies = discovery.First(discovery.Shuffled(list.Proxies), q.limit)
	shuffled, err := discovery.Render(q.format, list)
	shuffled.ETag = sorted.ETag
	return shuffled, err
}
