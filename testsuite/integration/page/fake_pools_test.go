//go:build tools

package page

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var _ server.Fleet = (*fakeFleet)(nil)

func (f *fakeFleet) changePool(namespace, name string, change func(*v1.Pool)) (v1.Pool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, p := range f.pools {
		if p.Metadata.Namespace == namespace && p.Metadata.Name == name {
			change(&p)
			f.pools[i] = p
			return p, nil
		}
	}
	return v1.Pool{}, fleet.ErrNoPool
}

func (f *fakeFleet) GetPool(_ context.Context, namespace, name string) (v1.Pool, error) {
	return f.changePool(namespace, name, func(*v1.Pool) {})
}

func (f *fakeFleet) UsePool(context.Context, string, string) error { return nil }

func (f *fakeFleet) ListPools(context.Context, string) ([]v1.Pool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.pools), nil
}

func (f *fakeFleet) ApplyPool(_ context.Context, p v1.Pool, _ fleet.Request) (v1.Pool, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.Status = v1.PoolStatus{Phase: v1.PoolProgressing, DesiredReplicas: p.Spec.Size()}
	f.pools = append(f.pools, p)
	return p, true, nil
}

func (f *fakeFleet) ScalePool(_ context.Context, namespace, name string, s v1.Scale, _ fleet.Request) (v1.Pool, error) {
	return f.changePool(namespace, name, func(p *v1.Pool) {
		p.Spec.Replicas, p.Status.DesiredReplicas = s.Replicas, *s.Replicas
		f.progress(p, v1.ReasonScaling)
	})
}

func (f *fakeFleet) RotatePool(_ context.Context, namespace, name, _ string, _ fleet.Request) (v1.Pool, error) {
	return f.changePool(namespace, name, func(p *v1.Pool) {
		p.Status.UpdatedReplicas = 0
		f.progress(p, v1.ReasonRollingOut)
	})
}

func (f *fakeFleet) DeletePool(
	_ context.Context, namespace, name string, _ v1.Deletion, _ fleet.Request,
) (v1.Pool, error) {
	return f.changePool(namespace, name, func(p *v1.Pool) { p.Status.Phase = v1.PoolDeleting })
}

func (f *fakeFleet) PoolTimeline(context.Context, string, string) ([]v1.PoolEvent, error) {
	return []v1.PoolEvent{
		{At: f.now.Add(-5 * time.Hour), Reason: "Applied", Detail: "generation 1"},
		{At: f.now.Add(-298 * time.Minute), Reason: "Ready", Detail: "4 of 4 members are ready"},
		{At: f.now.Add(-3 * time.Minute), Reason: "Rotate", Detail: "requested: the exits are banned"},
	}, nil
}

// setCondition copies the conditions, because readers share them.
func setCondition(p *v1.Pool, now time.Time, c v1.Condition) {
	status := v1.ProxyStatus{Conditions: slices.Clone(p.Status.Conditions)}
	status.SetCondition(now, c)
	p.Status.Conditions = status.Conditions
}

func (f *fakeFleet) progress(p *v1.Pool, reason string) {
	p.Status.Phase = v1.PoolProgressing
	setCondition(p, f.now, v1.Condition{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: reason})
}

// withPools turns some of at least 15 proxies into members of a Pool that rolls out and of one
// that is stalled, and adds an idle Pool.
func (f *fakeFleet) withPools() *fakeFleet {
	shop := f.addPool("crawl", "shop", 0, 4, 8, 12)
	shop.Spec.Rotation.MaxAge, shop.Status.NextRotationAt = "1h", f.now.Add(12*time.Minute)
	shop.Status.UpdatedReplicas = 3
	f.progress(shop, v1.ReasonRollingOut)

	search := f.addPool("default", "search", 2, 6, 10)
	search.Status.Phase = v1.PoolStalled
	const quota = "IN_USE_ADDRESSES: 8 of 8 are in use"
	search.Status.Spread[0].Reason, search.Status.Spread[0].Message = v1.ReasonQuotaExceeded, quota
	search.Status.Spread[0].RetryAt = f.now.Add(213 * time.Second)
	for _, c := range []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionFalse, Reason: v1.ReasonTooFewReady},
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonScaling},
		{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: v1.ReasonQuotaExceeded, Message: quota},
	} {
		setCondition(search, f.now, c)
	}

	nightly := f.addPool("research", "nightly")
	nightly.Spec.Replicas, nightly.Spec.Idle.After, nightly.Status.Phase = new(20), "30m", v1.PoolIdle
	setCondition(nightly, f.now, v1.Condition{
		Type: v1.ConditionIdle, Status: v1.ConditionTrue, Reason: v1.ReasonUnused,
	})
	return f
}

// withStrandedPool adds a Pool that has failed over to its standby entry. It needs 25 proxies.
func (f *fakeFleet) withStrandedPool() *fakeFleet {
	p := f.addPool("crawl", "prices", 16, 24)
	p.Spec.Rotation.MaxAge, p.Spec.Rollout.MinReady = "1h", "2m"
	for i := range p.Spec.Spread {
		p.Spec.Spread[i].Standby = true
	}
	const down = "2 of 2 members are down"
	p.Spec.Spread = slices.Insert(p.Spec.Spread, 0, v1.SpreadEntry{Provider: "kvm-rack1"})
	p.Status.Spread = slices.Insert(p.Status.Spread, 0, v1.SpreadStatus{
		Provider: "kvm-rack1", Reason: v1.ReasonMembersUnhealthy, Message: down, RetryAt: f.now.Add(8 * time.Minute),
	})
	p.Status.DeletingReplicas, p.Status.StrandedReplicas = 2, 2
	for _, c := range []v1.Condition{
		{Type: v1.ConditionSpreadDegraded, Reason: v1.ReasonMembersUnhealthy, Message: "on kvm-rack1: " + down},
		{Type: v1.ConditionMembersStranded, Reason: v1.ReasonDeletesFailing, Message: "kvm-rack1 does not delete 2 members"},
		{Type: v1.ConditionMaxAgeExceeded, Reason: v1.ReasonRotationBehind, Message: "1 member is past maxAge"},
	} {
		c.Status = v1.ConditionTrue
		setCondition(p, f.now, c)
	}
	return f
}

// addPool adds a settled Pool that owns the proxies at the given indexes.
func (f *fakeFleet) addPool(namespace, name string, members ...int) *v1.Pool {
	n := len(members)
	p := v1.Pool{
		Metadata: v1.Metadata{Namespace: namespace, Name: name, Generation: 1, CreatedAt: f.now.Add(-5 * time.Hour)},
		Spec: v1.PoolSpec{Replicas: &n, Template: v1.PoolTemplate{
			Labels: map[string]string{"team": name}, Spec: v1.ProxySpec{Provider: "gcp-eu", Port: 3128},
		}},
		Status: v1.PoolStatus{
			Phase: v1.PoolReady, ObservedGeneration: 1, DesiredReplicas: n, Replicas: n, UpdatedReplicas: n,
			MaxCreatesPerHour: 40,
		},
	}
	for _, i := range members {
		m := &f.proxies[i]
		m.Metadata.Pool, m.Metadata.Labels = name, p.Spec.Template.Labels
		m.Metadata.Name = fmt.Sprintf("%s-%06x", name, (i+3)*0x9e3779%0x1000000)
		place := v1.SpreadEntry{Provider: m.Spec.Provider, Placement: m.Spec.Placement}
		at := slices.Index(p.Spec.Spread, place)
		if at < 0 {
			at, p.Spec.Spread = len(p.Spec.Spread), append(p.Spec.Spread, place)
			p.Status.Spread = append(p.Status.Spread, v1.SpreadStatus{Provider: place.Provider, Placement: place.Placement})
		}
		p.Status.Spread[at].Replicas++
		if _, ready := v1.EndpointOf(*m); ready {
			p.Status.Spread[at].ReadyReplicas++
			p.Status.ReadyReplicas++
			p.Status.DistinctExitIPs++
		}
	}
	for _, c := range []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionTrue, Reason: v1.ReasonEnoughReady},
		{Type: v1.ConditionProgressing, Status: v1.ConditionFalse, Reason: v1.ReasonComplete},
	} {
		setCondition(&p, p.Metadata.CreatedAt, c)
	}
	f.pools = append(f.pools, p)
	return &f.pools[len(f.pools)-1]
}
