package cli

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// fakePools is the state behind the Pool methods of fakeFleet.
type fakePools struct {
	pools      []v1.Pool
	unlisted   bool                 // ListPools lags and returns nothing
	onGetPool  func(*v1.Pool) error // called with the stored Pool
	terminated error                // returned by WaitPoolGone
}

func (f *fakeFleet) findPool(namespace, name string) (*v1.Pool, error) {
	for i, p := range f.pools {
		if p.Metadata.Namespace == namespace && p.Metadata.Name == name {
			return &f.pools[i], nil
		}
	}
	return nil, fmt.Errorf("%w: %s/%s", fleet.ErrNoPool, namespace, name)
}

func (f *fakeFleet) GetPool(_ context.Context, namespace, name string) (v1.Pool, error) {
	p, err := f.findPool(namespace, name)
	if err != nil {
		return v1.Pool{}, err
	}
	if f.onGetPool != nil {
		err = f.onGetPool(p)
	}
	return *p, err
}

func (f *fakeFleet) ListPools(_ context.Context, namespace string) ([]v1.Pool, error) {
	return slices.DeleteFunc(slices.Clone(f.pools), func(p v1.Pool) bool {
		return f.unlisted || namespace != "" && p.Metadata.Namespace != namespace
	}), nil
}

func (f *fakeFleet) ApplyPool(_ context.Context, p v1.Pool, r fleet.Request) (v1.Pool, bool, error) {
	f.calls = append(f.calls, fmt.Sprintf("apply pool %s if %d", fullName(p.Metadata), r.IfGeneration))
	stored, err := f.findPool(p.Metadata.Namespace, p.Metadata.Name)
	if err != nil {
		f.pools = append(f.pools, p)
		return p, true, nil
	}
	if !reflect.DeepEqual(stored.Spec.Redacted(), p.Spec.Redacted()) {
		stored.Metadata.Generation++
		stored.Spec = p.Spec
	}
	return *stored, false, nil
}

// changePool records a request, and leaves the Pool unsettled in the given phase.
func (f *fakeFleet) changePool(namespace, name, call string, phase v1.PoolPhase) (v1.Pool, error) {
	p, err := f.findPool(namespace, name)
	if err != nil {
		return v1.Pool{}, err
	}
	f.calls = append(f.calls, fmt.Sprintf("pool %s/%s: %s", namespace, name, call))
	p.Metadata.Generation++
	p.Status.Phase = phase
	return *p, nil
}

func (f *fakeFleet) ScalePool(_ context.Context, namespace, name string, s v1.Scale, _ fleet.Request) (v1.Pool, error) {
	p, err := f.changePool(namespace, name, fmt.Sprint("scale to ", *s.Replicas), v1.PoolProgressing)
	p.Spec.Replicas = s.Replicas
	return p, err
}

func (f *fakeFleet) RotatePool(_ context.Context, namespace, name, reason string, _ fleet.Request) (v1.Pool, error) {
	return f.changePool(namespace, name, "rotate because "+reason, v1.PoolProgressing)
}

func (f *fakeFleet) DeletePool(
	_ context.Context, namespace, name string, d v1.Deletion, r fleet.Request,
) (v1.Pool, error) {
	f.forced = r.Force
	verb := map[bool]string{false: "delete", true: "leave"}[d.SkipCleanup]
	return f.changePool(namespace, name, verb+" because "+d.Reason, v1.PoolDeleting)
}

func (f *fakeFleet) PoolTimeline(_ context.Context, namespace, name string) ([]v1.PoolEvent, error) {
	if f.noWorker {
		return nil, fleet.ErrUnavailable
	}
	_, err := f.findPool(namespace, name)
	return []v1.PoolEvent{{At: noon.Add(-time.Hour), Reason: "Scaled", Detail: "from 1\nto 2"}}, err
}

func (f *fakeFleet) WaitPoolGone(context.Context, string, string) error { return f.terminated }

// readyPool returns a settled Pool with two members, spread over the providers.
func readyPool(name string, providers ...string) v1.Pool {
	p := v1.Pool{
		Kind: v1.KindPool,
		Metadata: v1.Metadata{
			Namespace: "default", Name: name, UID: "uid-" + name, Generation: 1, CreatedAt: noon.Add(-3 * time.Hour),
		},
		Spec: v1.PoolSpec{
			Replicas: new(2), Rotation: v1.Rotation{MaxAge: "1h"}, Rollout: v1.Rollout{MaxSurge: "1"},
			Template: v1.PoolTemplate{
				Labels: map[string]string{"team": "shop"},
				Spec:   v1.ProxySpec{Port: 3128, CloudInit: v1.CloudInit{Inline: "password: hunter2"}},
			},
		},
		Status: v1.PoolStatus{
			Phase: v1.PoolReady, ObservedGeneration: 1, DesiredReplicas: 2, Replicas: 2, ReadyReplicas: 2,
			UpdatedReplicas: 2, DistinctExitIPs: 2, NextRotationAt: noon.Add(20 * time.Minute),
			Conditions: []v1.Condition{
				{Type: v1.ConditionAvailable, Status: v1.ConditionTrue, Reason: v1.ReasonEnoughReady},
				{Type: v1.ConditionProgressing, Status: v1.ConditionFalse, Reason: v1.ReasonComplete},
			},
		},
	}
	for _, provider := range providers {
		p.Spec.Spread = append(p.Spec.Spread, v1.SpreadEntry{Provider: provider})
		p.Status.Spread = append(p.Status.Spread, v1.SpreadStatus{Provider: provider, Replicas: 1, ReadyReplicas: 1})
	}
	return p
}

// runningProxy returns a member of pool, or a plain proxy if pool is "".
func runningProxy(name, pool, provider string) v1.Proxy {
	return v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: name, UID: "uid-" + name, Pool: pool},
		Spec:     v1.ProxySpec{Provider: provider, Port: 3128, CloudInit: v1.CloudInit{Inline: "password: hunter2"}},
		Status:   v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "10.0.0.1"},
	}
}

// fleetWithPool has the Pool shop on gcp and rack, and plain proxies with the given names.
func fleetWithPool(proxies ...string) *fakeFleet {
	f := &fakeFleet{proxies: []v1.Proxy{runningProxy("shop-1", "shop", "gcp"), runningProxy("shop-2", "shop", "rack")}}
	f.pools = []v1.Pool{readyPool("shop", "gcp", "rack")}
	for _, name := range proxies {
		f.proxies = append(f.proxies, runningProxy(name, "", "local"))
	}
	return f
}
