package server_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

var _ server.Fleet = (*fleet.Client)(nil)

// fakePools holds the Pools of a fakeFleet, whose lock guards it.
type fakePools struct {
	pools        map[string]v1.Pool
	unlisted     []string // keys that ListPools omits, as a lagging list does
	listErr      error    // returned by ListPools
	used         []string // keys passed to UsePool
	afterGetPool func(*fakeFleet)
}

func keyOf(m v1.Metadata) string { return m.Namespace + "/" + m.Name }

func (f *fakeFleet) putPools(pools ...v1.Pool) {
	f.set(func(f *fakeFleet) {
		for _, p := range pools {
			f.storePool(p)
		}
	})
}

func (f *fakeFleet) storePool(p v1.Pool) {
	if f.pools == nil {
		f.pools = map[string]v1.Pool{}
	}
	f.pools[keyOf(p.Metadata)] = p
}

func (f *fakeFleet) putProxies(proxies ...v1.Proxy) {
	f.set(func(f *fakeFleet) {
		for _, p := range proxies {
			f.proxies[keyOf(p.Metadata)] = p
		}
	})
}

func (f *fakeFleet) ApplyPool(ctx context.Context, p v1.Pool, r fleet.Request) (v1.Pool, bool, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Pool{}, false, err
	}
	defer f.mu.Unlock()
	old, exists := f.pools[keyOf(p.Metadata)]
	err := checkGeneration(v1.Proxy{Metadata: old.Metadata}, exists, r)
	if err == nil {
		p.Spec, err = p.Spec.Restored(old.Spec)
	}
	if err != nil {
		return v1.Pool{}, false, err
	}
	p.Metadata.UID, p.Metadata.Generation, p.Metadata.CreatedAt = "uid-"+p.Metadata.Name, old.Metadata.Generation+1, epoch
	if p.Status = old.Status; !exists {
		p.Status = v1.PoolStatus{Phase: v1.PoolProgressing, DesiredReplicas: p.Spec.Size()}
	}
	f.ids = append(f.ids, r.ID)
	f.storePool(p)
	return p, !exists, nil
}

func (f *fakeFleet) GetPool(ctx context.Context, namespace, name string) (v1.Pool, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Pool{}, err
	}
	defer f.mu.Unlock()
	p, exists := f.pools[namespace+"/"+name]
	if f.afterGetPool != nil {
		f.afterGetPool(f)
	}
	if !exists {
		return v1.Pool{}, fleet.ErrNoPool
	}
	return p, nil
}

func (f *fakeFleet) actOnPool(
	ctx context.Context, key, action string, r fleet.Request, change func(*v1.Pool),
) (v1.Pool, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Pool{}, err
	}
	defer f.mu.Unlock()
	p, exists := f.pools[key]
	if !exists {
		return v1.Pool{}, fleet.ErrNoPool
	}
	if err := checkGeneration(v1.Proxy{Metadata: p.Metadata}, true, r); err != nil {
		return v1.Pool{}, err
	}
	change(&p)
	f.actions, f.ids, f.pools[key] = append(f.actions, action), append(f.ids, r.ID), p
	return p, nil
}

func (f *fakeFleet) DeletePool(
	ctx context.Context, namespace, name string, d v1.Deletion, r fleet.Request,
) (v1.Pool, error) {
	action := fmt.Sprintf("delete force=%t skipCleanup=%t: %s", r.Force, d.SkipCleanup, d.Reason)
	return f.actOnPool(ctx, namespace+"/"+name, action, r, func(p *v1.Pool) { p.Status.Phase = v1.PoolDeleting })
}

func (f *fakeFleet) ScalePool(
	ctx context.Context, namespace, name string, s v1.Scale, r fleet.Request,
) (v1.Pool, error) {
	return f.actOnPool(ctx, namespace+"/"+name, fmt.Sprint("scale: ", *s.Replicas), r, func(p *v1.Pool) {
		p.Spec.Replicas = s.Replicas
		p.Metadata.Generation++
	})
}

func (f *fakeFleet) RotatePool(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Pool, error) {
	return f.actOnPool(ctx, namespace+"/"+name, "rotate: "+reason, r, func(*v1.Pool) {})
}

func (f *fakeFleet) PoolTimeline(ctx context.Context, namespace, name string) ([]v1.PoolEvent, error) {
	_, err := f.GetPool(ctx, namespace, name)
	return []v1.PoolEvent{{At: epoch, Reason: "Scaled", Detail: "from 0 to 1"}}, err
}

func (f *fakeFleet) ListPools(_ context.Context, namespace string) ([]v1.Pool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(f.pools), fleetview.ComparePools), func(p v1.Pool) bool {
		return namespace != "" && namespace != p.Metadata.Namespace || slices.Contains(f.unlisted, keyOf(p.Metadata))
	}), cmp.Or(f.fail, f.listErr)
}

func (f *fakeFleet) UsePool(_ context.Context, namespace, name string) error {
	f.set(func(f *fakeFleet) { f.used = append(f.used, namespace+"/"+name) })
	return nil
}

// readyPool returns a settled Pool of one member, which memberOf returns.
func readyPool(namespace, name string) v1.Pool {
	member := memberOf(namespace, name)
	p := v1.Pool{
		Kind:     v1.KindPool,
		Metadata: v1.Metadata{Namespace: namespace, Name: name, UID: "uid-" + name, Generation: 1, CreatedAt: epoch},
		Spec: v1.PoolSpec{
			Replicas: new(1), Template: v1.PoolTemplate{Labels: member.Metadata.Labels, Spec: member.Spec},
			Rollout: v1.Rollout{MaxSurge: "50%", MaxUnavailable: "1"}, Idle: v1.Idle{After: "30m"},
		},
		Status: v1.PoolStatus{
			Phase: v1.PoolReady, ObservedGeneration: 1, NextRotationAt: epoch.Add(time.Hour),
			DesiredReplicas: 1, Replicas: 1, ReadyReplicas: 1, UpdatedReplicas: 1, DistinctExitIPs: 1,
			Spread: []v1.SpreadStatus{{Provider: "gcp", Replicas: 1, ReadyReplicas: 1}},
		},
	}
	p.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionTrue, Reason: v1.ReasonEnoughReady, LastTransitionTime: epoch},
		{Type: v1.ConditionProgressing, Status: v1.ConditionFalse, Reason: v1.ReasonComplete, LastTransitionTime: epoch},
	}
	return p
}

func memberOf(namespace, pool string) v1.Proxy {
	p := running(namespace, pool+"-1", "203.0.113.30")
	p.Metadata.Pool = pool
	return p
}
