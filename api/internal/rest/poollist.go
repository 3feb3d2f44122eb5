package rest

import (
	"context"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/labelselector"
)

// PoolListParameters are the query parameters of a Pool list.
var PoolListParameters = []string{"labels", "phase", "limit", "continue"}

// ListPools lists the Pools of a namespace.
func (h *Handler) ListPools(
	ctx context.Context, r openapi.ListPoolsRequestObject,
) (openapi.ListPoolsResponseObject, error) {
	if err := checkNamespace(r.Namespace); err != nil {
		return nil, err
	}
	list, err := h.listPools(ctx, r.Namespace, r.Params)
	return openapi.ListPools200JSONResponse(list), err
}

// ListAllPools lists the Pools of every namespace that the token allows.
func (h *Handler) ListAllPools(
	ctx context.Context, r openapi.ListAllPoolsRequestObject,
) (openapi.ListAllPoolsResponseObject, error) {
	list, err := h.listPools(ctx, "", openapi.ListPoolsParams(r.Params))
	return openapi.ListAllPools200JSONResponse(list), err
}

func (h *Handler) listPools(
	ctx context.Context, namespace string, q openapi.ListPoolsParams,
) (list openapi.PoolList, err error) {
	match, err := poolMatcher(q)
	if err != nil {
		return list, err
	}
	after, err := parseContinue(q.Continue)
	if err != nil {
		return list, err
	}

	pools, err := h.view.ListPools(ctx)
	if err != nil {
		return list, err
	}

	items := []v1.Pool{} // encode as [], not null
	for _, p := range pools {
		if emptyOrEqual(namespace, p.Metadata.Namespace) && h.pools.visible(ctx, p) && match(p) {
			items = append(items, h.pools.redact(p))
		}
	}
	list.Items, list.Continue = paginate(items, h.pools.metadata, after, q.Limit)
	if after == "" {
		list.Missing, err = h.missingPools(ctx, namespace, pools)
	}
	return list, err
}

func poolMatcher(q openapi.ListPoolsParams) (match func(v1.Pool) bool, err error) {
	if q.Phase != "" && !slices.Contains(v1.PoolPhases(), q.Phase) {
		return nil, request.NotOneOf("phase", string(q.Phase), v1.PoolPhases())
	}
	selector, err := labelselector.Parse(q.Labels)
	if err != nil {
		return nil, err
	}
	return func(p v1.Pool) bool {
		return selector.Matches(labels.Set(p.Metadata.Labels)) && emptyOrEqual(string(q.Phase), string(p.Status.Phase))
	}, nil
}

// missingPools considers the members that the token may see.
func (h *Handler) missingPools(ctx context.Context, namespace string, pools []v1.Pool) ([]v1.MissingPool, error) {
	state, ok := h.view.Current()
	if !ok {
		return nil, problem.NotReady.New("the proxy list has not loaded yet")
	}
	var members []*v1.Proxy
	for _, p := range state.Proxies {
		if p.Metadata.Pool != "" && emptyOrEqual(namespace, p.Metadata.Namespace) && h.proxies.visible(ctx, *p) {
			members = append(members, p)
		}
	}
	var missing []v1.MissingPool
	for _, m := range fleetview.MissingPools(pools, members) {
		member := members[slices.IndexFunc(members, func(p *v1.Proxy) bool {
			return p.Metadata.Namespace == m.Namespace && p.Metadata.Pool == m.Name
		})]
		switch confirmed, err := h.outlivedPool(ctx, member.Metadata); {
		case err != nil:
			return nil, err
		case confirmed:
			missing = append(missing, m)
		}
	}
	return missing, nil
}

// outlivedPool reads primary storage, because the list may lack a new Pool, and the view may still
// have the members of a deleted one.
func (h *Handler) outlivedPool(ctx context.Context, member v1.Metadata) (bool, error) {
	switch _, err := h.poolFleet.GetPool(ctx, member.Namespace, member.Pool); {
	case err == nil, errors.Is(err, fleet.ErrNoWorker): // ErrNoWorker: it exists, but has not run yet
		return false, nil
	case !errors.Is(err, fleet.ErrNotFound):
		return false, err
	}
	_, err := h.fleet.Get(ctx, member.Namespace, member.Name)
	if errors.Is(err, fleet.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
