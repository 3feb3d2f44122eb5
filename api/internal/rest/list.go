package rest

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/page"
	"github.com/egressfleet/egressfleet/api/server/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// ListParameters are the query parameters of a proxy list.
var ListParameters = []string{"labels", "provider", "region", "phase", "health", "reason", "limit", "continue"}

// ListProxies lists the proxies of a namespace.
func (h *Handler) ListProxies(
	ctx context.Context, r openapi.ListProxiesRequestObject,
) (openapi.ListProxiesResponseObject, error) {
	const anyName = "a" // only the namespace needs checking
	if err := checkNames(r.Namespace, anyName); err != nil {
		return nil, err
	}
	p := r.Params
	list, err := h.list(ctx, r.Namespace, ListQuery{
		Labels: p.Labels, Provider: p.Provider, Region: p.Region, Phase: string(p.Phase), Health: string(p.Health),
		Reason: p.Reason, Continue: p.Continue, Limit: p.Limit,
	})
	return listResponse(list), err
}

// ListAllProxies lists the proxies of every namespace that the token allows.
func (h *Handler) ListAllProxies(
	ctx context.Context, r openapi.ListAllProxiesRequestObject,
) (openapi.ListAllProxiesResponseObject, error) {
	p := r.Params
	list, err := h.list(ctx, "", ListQuery{
		Labels: p.Labels, Provider: p.Provider, Region: p.Region, Phase: string(p.Phase), Health: string(p.Health),
		Reason: p.Reason, Continue: p.Continue, Limit: p.Limit,
	})
	return listResponse(list), err
}

// ListQuery holds the filters and the position of a list request.
type ListQuery struct {
	Labels, Provider, Region, Phase, Health, Reason string
	Continue                                        string
	Limit                                           int
}

func (h *Handler) list(ctx context.Context, namespace string, q ListQuery) (openapi.ProxyList, error) {
	match, err := q.Matcher()
	if err != nil {
		return openapi.ProxyList{}, err
	}
	after, err := q.After()
	if err != nil {
		return openapi.ProxyList{}, err
	}
	proxies, err := h.fleet.List(ctx, namespace)
	if err != nil {
		return openapi.ProxyList{}, err
	}
	grant := access.Of(ctx)
	items := make([]v1.Proxy, 0, len(proxies)) // encode as [], not null
	for _, p := range proxies {
		if grant.Sees(p.Metadata.Namespace, p.Metadata.Labels) && match(p) {
			items = append(items, redacted(p))
		}
	}
	return q.Page(items, after), nil
}

// Page sorts proxies in place and returns the page that follows the key after. Keyset pagination
// neither skips nor repeats a proxy when others are created or deleted.
func (q ListQuery) Page(proxies []v1.Proxy, after string) openapi.ProxyList {
	items := slices.DeleteFunc(proxies, func(p v1.Proxy) bool { return sortKey(p) <= after })
	slices.SortStableFunc(items, func(a, b v1.Proxy) int { return cmp.Compare(sortKey(a), sortKey(b)) })
	list := openapi.ProxyList{Items: items}
	if q.Limit > 0 && len(items) > q.Limit {
		list.Items = items[:q.Limit]
		list.Continue = continuePrefix + base64.RawURLEncoding.EncodeToString([]byte(sortKey(items[q.Limit-1])))
	}
	return list
}

// sortKey orders by namespace and name, because a space sorts before any valid name.
func sortKey(p v1.Proxy) string { return p.Metadata.Namespace + " " + p.Metadata.Name }

// continuePrefix versions the token format.
const continuePrefix = "v1."

// After decodes the continue token into the last key of the previous page.
func (q ListQuery) After() (string, error) {
	if q.Continue == "" {
		return "", nil
	}
	encoded, hasPrefix := strings.CutPrefix(q.Continue, continuePrefix)
	key, err := base64.RawURLEncoding.DecodeString(encoded)
	namespace, name, hasName := strings.Cut(string(key), " ")
	if err != nil || !hasPrefix || !hasName || !v1.IsName(namespace) || !v1.IsName(name) {
		return "", &v1.FieldError{Field: "continue", Value: q.Continue, Problem: "is not a token from a previous page"}
	}
	return string(key), nil
}

var healthValues = []string{"true", "false", "unknown"}

func (q ListQuery) validate() error {
	switch {
	case q.Phase != "" && !slices.Contains(v1.Phases(), v1.Phase(q.Phase)):
		return request.NotOneOf("phase", q.Phase, v1.Phases())
	case q.Health != "" && !slices.Contains(healthValues, q.Health):
		return request.NotOneOf("health", q.Health, healthValues)
	case len(q.Reason) > request.MaxNameBytes: // checked here because DELETE allows a longer reason
		return request.TooLong("reason", q.Reason, request.MaxNameBytes)
	default:
		return nil
	}
}

// Matcher validates the filters and returns them as a predicate.
func (q ListQuery) Matcher() (match func(v1.Proxy) bool, err error) {
	selector, err := request.ParseSelector(q.Labels)
	if err == nil {
		err = q.validate()
	}
	if err != nil {
		return nil, err
	}
	return func(p v1.Proxy) bool {
		return selector.Matches(labels.Set(p.Metadata.Labels)) && emptyOrEqual(q.Provider, p.Spec.Provider) &&
			emptyOrEqual(q.Region, p.Spec.Placement.Region) && emptyOrEqual(q.Phase, string(p.Status.Phase)) &&
			emptyOrEqual(q.Health, page.HealthOf(p)) && (q.Reason == "" || hasReason(p, q.Reason))
	}, nil
}

func emptyOrEqual(want, got string) bool { return want == "" || want == got }

func hasReason(p v1.Proxy, reason string) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c v1.Condition) bool { return c.Reason == reason })
}
