package feedback

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// PoolCapacity is what one Pool can spare.
type PoolCapacity struct {
	// Members holds the keys of its reported instances.
	Members []string `json:"members"`
	// Holds is how many more members may be held within its maxUnavailable.
	Holds int `json:"holds,omitempty"`
}

// lister lists each provider's proxies at most once.
type lister struct {
	fleet  Fleet
	listed map[string][]v1.Proxy
}

func (l lister) proxies(ctx context.Context, provider string) ([]v1.Proxy, error) {
	if proxies, ok := l.listed[provider]; ok {
		return proxies, nil
	}
	proxies, err := l.fleet.Proxies(ctx, provider)
	if err != nil {
		return nil, fmt.Errorf("listing the proxies of provider %s: %w", provider, err)
	}
	l.listed[provider] = proxies
	return proxies, nil
}

// poolCapacities returns the capacity of each Pool that has one of the reported members.
func (f *Activities) poolCapacities(
	ctx context.Context, l lister, members []v1.Proxy, leaving []string,
) (pools []PoolCapacity, err error) {
	index := map[string]int{}
	for _, m := range members {
		key := m.Metadata.Namespace + "/" + m.Metadata.Pool
		if _, known := index[key]; !known {
			pool, err := f.Fleet.FindPool(ctx, m.Metadata.Namespace, m.Metadata.Pool)
			if err != nil {
				return nil, fmt.Errorf("reading pool %s: %w", key, err)
			}
			holds, err := spareMembers(ctx, l, pool, leaving)
			if err != nil {
				return nil, err
			}
			index[key], pools = len(pools), append(pools, PoolCapacity{Holds: holds})
		}
		p := &pools[index[key]]
		p.Members = append(p.Members, instanceOf(m).Key())
	}
	return pools, nil
}

// spareMembers returns how many ready members a Pool has beyond its budget, and beyond its last one.
//
// It takes the lowest of three counts, because each can be too high: the Pool's status lacks the latest
// holds, the listing lacks the Pool's latest deletes, and a surge is about to be deleted.
func spareMembers(ctx context.Context, l lister, pool v1.Pool, leaving []string) (int, error) {
	var providers []string
	for _, e := range pool.Status.Spread {
		providers = append(providers, e.Provider)
	}
	slices.Sort(providers)
	listed := 0
	for _, provider := range slices.Compact(providers) {
		proxies, err := l.proxies(ctx, provider)
		if err != nil {
			return 0, err
		}
		for _, p := range proxies {
			member := p.Metadata.Namespace == pool.Metadata.Namespace && p.Metadata.Pool == pool.Metadata.Name
			if member && staysUsable(p, leaving) {
				listed++
			}
		}
	}
	desired := pool.Status.DesiredReplicas
	_, unavailable := pool.Spec.Rollout.Limits(desired)
	return max(0, min(pool.Status.ReadyReplicas, listed, desired)-max(1, desired-unavailable)), nil
}
