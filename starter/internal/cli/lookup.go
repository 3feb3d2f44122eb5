package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// getCurrent returns the stored state of the proxy or Pool that e names.
func getCurrent(ctx context.Context, f Fleet, e manifest.Entry) (manifest.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	m := e.Metadata()
	if e.Pool != nil {
		p, err := f.GetPool(ctx, m.Namespace, m.Name)
		return manifest.Entry{Pool: &p}, err
	}
	p, err := f.Get(ctx, m.Namespace, m.Name)
	return manifest.Entry{Proxy: &p}, plainNotFound(err, m.Namespace, m.Name)
}

// getExisting returns the named objects that exist.
func getExisting[T any](
	ctx context.Context, get func(context.Context, string, string) (T, error), namespace string, names []string,
) (found []T, _ error) {
	for _, name := range names {
		item, err := get(ctx, namespace, name)
		switch {
		case errors.Is(err, fleet.ErrNotFound): // not created yet, or already deleted
		case err != nil:
			return nil, err
		default:
			found = append(found, item)
		}
	}
	return found, nil
}

// listMembers returns the members of a Pool, or all proxies if pool is "".
func listMembers(ctx context.Context, f Fleet, namespace, pool string) ([]v1.Proxy, error) {
	proxies, err := f.List(ctx, namespace)
	return slices.DeleteFunc(proxies, func(p v1.Proxy) bool { return pool != "" && p.Metadata.Pool != pool }), err
}

// listPools returns the Pools of a namespace, and those that the given proxies belong to but that
// do not exist. The list lags, so it confirms each absence.
func listPools(
	ctx context.Context, f Fleet, namespace string, proxies []v1.Proxy,
) (pools []v1.Pool, missing []v1.MissingPool, err error) {
	if pools, err = f.ListPools(ctx, namespace); err != nil {
		return nil, nil, err
	}
	for _, m := range fleetview.MissingPools(pools, pointers(proxies)) {
		switch p, err := f.GetPool(ctx, m.Namespace, m.Name); {
		case err == nil:
			pools = append(pools, p)
		case errors.Is(err, fleet.ErrNotFound):
			missing = append(missing, m)
		case !errors.Is(err, fleet.ErrNoWorker): // ErrNoWorker: started, but without a memo yet
			return nil, nil, err
		}
	}
	slices.SortFunc(pools, fleetview.ComparePools)
	return pools, missing, nil
}
