//go:build tools

package page

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// fakeFleet is an in-memory server.Fleet with canned results.
type fakeFleet struct {
	now time.Time
	// While isDown is set, proxies can be neither read nor listed.
	isDown atomic.Bool
	// isHealthy leaves out the provider checks, one of which fails.
	isHealthy bool

	mu      sync.Mutex
	proxies []v1.Proxy
	pools   []v1.Pool
}

func (f *fakeFleet) find(namespace, name string) (*v1.Proxy, error) {
	for i := range f.proxies {
		if m := f.proxies[i].Metadata; m.Namespace == namespace && m.Name == name {
			return &f.proxies[i], nil
		}
	}
	return nil, fleet.ErrNotFound
}

func (f *fakeFleet) change(namespace, name string, change func(*v1.Proxy)) (v1.Proxy, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, err := f.find(namespace, name)
	if err != nil {
		return v1.Proxy{}, err
	}
	change(p)
	return *p, nil
}

func (f *fakeFleet) Get(_ context.Context, namespace, name string) (v1.Proxy, error) {
	if f.isDown.Load() {
		return v1.Proxy{}, fleet.ErrUnavailable
	}
	return f.change(namespace, name, func(*v1.Proxy) {})
}

func (f *fakeFleet) List(context.Context, string) ([]v1.Proxy, error) {
	if f.isDown.Load() {
		return nil, fleet.ErrUnavailable
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]v1.Proxy{}, f.proxies...), nil
}

func (f *fakeFleet) Follow(ctx context.Context) (fleetview.Listing, error) {
	all, err := f.List(ctx, "")
	return fleetview.NewListing(all, 0), err
}

func (f *fakeFleet) Hold(_ context.Context, namespace, name string, h v1.Hold, _ fleet.Request) (v1.Proxy, error) {
	return f.change(namespace, name, func(p *v1.Proxy) {
		p.Status.Held = true
		p.Status.SetCondition(f.now, v1.Condition{Type: v1.ConditionHeld, Status: v1.ConditionTrue, Reason: h.Reason})
	})
}

func (f *fakeFleet) Resume(_ context.Context, namespace, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	return f.change(namespace, name, func(p *v1.Proxy) { p.Status.Held = false })
}

func (f *fakeFleet) Replace(ctx context.Context, namespace, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	return f.Get(ctx, namespace, name)
}

func (f *fakeFleet) Retry(ctx context.Context, namespace, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	return f.Get(ctx, namespace, name)
}

func (f *fakeFleet) Delete(_ context.Context, namespace, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	return f.change(namespace, name, func(p *v1.Proxy) { p.Status.Phase = v1.PhaseDeleting })
}

func (f *fakeFleet) LeaveBehind(ctx context.Context, namespace, name, _ string, _ fleet.Request) (v1.Proxy, error) {
	return f.Get(ctx, namespace, name)
}

func (f *fakeFleet) Apply(context.Context, v1.Proxy, fleet.Request) (v1.Proxy, bool, error) {
	return v1.Proxy{}, false, fleet.ErrUnavailable
}

func (f *fakeFleet) Ready(context.Context) error { return nil }

func (f *fakeFleet) SendFeedback(context.Context, feedbackmsg.Batch) error { return nil }

func (f *fakeFleet) Bans(context.Context, int64) (feedbackmsg.Snapshot, error) {
	return feedbackmsg.Snapshot{}, nil
}

func (f *fakeFleet) LastCollection(context.Context) (v1.Collection, error) {
	return v1.Collection{
		BeganAt: f.now.Add(-4 * time.Minute), EndedAt: f.now.Add(-239 * time.Second), NextAt: f.now.Add(6 * time.Minute),
		Providers: []v1.Collected{
			{Provider: "gcp-eu", Listed: 25, Owned: 22, TooNew: 2, Orphans: 1, Deleted: 1},
			{Provider: "kvm-rack1", Listed: 14, Owned: 13, Uncertain: 1},
			{Provider: "pods", Listed: 8, Owned: 8},
		},
	}, nil
}

func (f *fakeFleet) LastChecks(context.Context) (time.Time, map[string]v1.ProviderCheck, error) {
	at := f.now.Add(-24 * time.Second)
	if f.isHealthy {
		return at, nil, nil
	}
	check := func(targets ...v1.ProviderTarget) v1.ProviderCheck {
		return v1.ProviderCheck{Supported: true, CheckedAt: at, Targets: targets}
	}
	return at, map[string]v1.ProviderCheck{
		"gcp-eu": check(
			v1.ProviderTarget{Target: "europe-west1-b", Ready: true, Reason: "Ready"},
			v1.ProviderTarget{
				Target: "europe-west4-a", Reason: "QuotaExceeded", Message: "IN_USE_ADDRESSES: 8 of 8 are in use",
			}),
		"kvm-rack1": check(
			v1.ProviderTarget{Target: "host-a", Ready: true, Reason: "Ready", Details: map[string]string{"libvirt": "9.0.0"}},
			v1.ProviderTarget{Target: "host-b", Ready: true, Reason: "Ready", Details: map[string]string{"libvirt": "9.0.0"}}),
		"pods": check(v1.ProviderTarget{Target: "crawl", Ready: true, Reason: "Ready"}),
	}, nil
}

func (f *fakeFleet) Timeline(_ context.Context, _, name string) ([]v1.Event, error) {
	at := func(d time.Duration) time.Time { return f.now.Add(-d) }
	return []v1.Event{
		{At: at(3 * time.Hour), Phase: v1.PhasePending, Reason: "Applied", Detail: "generation 1"},
		{
			At: at(3*time.Hour - 2*time.Second), Phase: v1.PhasePending, Reason: "QuotaExceeded", Class: "QuotaExceeded",
			Detail: "IN_USE_ADDRESSES: 8 of 8 are in use; next attempt in 5m",
		},
		{At: at(175 * time.Minute), Phase: v1.PhaseProvisioning, Reason: "Created", Detail: "europe-west1-b/" + name},
		{At: at(174 * time.Minute), Phase: v1.PhaseRunning, Reason: "Created", Detail: "running at 34.76.10.21"},
		{At: at(173 * time.Minute), Phase: v1.PhaseRunning, Reason: "Healthy", Detail: "CONNECT in 41 ms"},
		{At: at(40 * time.Minute), Phase: v1.PhaseReplacing, Reason: "Replacing", Detail: "requested: banned"},
		{At: at(38 * time.Minute), Phase: v1.PhaseProvisioning, Reason: "Created", Detail: "europe-west1-b/" + name + "-2"},
		{At: at(37 * time.Minute), Phase: v1.PhaseRunning, Reason: "Created", Detail: "running at 34.76.88.4"},
		{At: at(36 * time.Minute), Phase: v1.PhaseRunning, Reason: "Healthy", Detail: "CONNECT in 38 ms"},
	}, nil
}

// newFakeFleet returns count proxies in a mix of states.
func newFakeFleet(now time.Time, count int) *fakeFleet {
	f := &fakeFleet{now: now}
	places := []struct{ provider, region, zone string }{
		{"gcp-eu", "europe-west1", "europe-west1-b"},
		{"kvm-rack1", "rack1", "host-a"},
		{"gcp-eu", "europe-west4", "europe-west4-a"},
		{"pods", "", "crawl"},
		{"gcp-eu", "europe-west1", "europe-west1-c"},
		{"kvm-rack1", "rack1", "host-b"},
	}
	for i := range count {
		place, yes := places[i%len(places)], true
		address := fmt.Sprintf("34.76.%d.%d", 10+i/250, 4+i%250)
		p := v1.Proxy{
			Metadata: v1.Metadata{
				Namespace: []string{"crawl", "crawl", "default", "research"}[i%4], Name: fmt.Sprintf("exit-%03d", i+1),
				Generation: 1, UID: "5f0c7a1e-3f1d-4c0e-9a41-7d1b7e2f0a11", CreatedAt: now.Add(-time.Duration(i+3) * time.Hour),
				Labels: map[string]string{"team": []string{"crawlers", "pricing"}[i%2], "tier": "gold"},
			},
			Spec: v1.ProxySpec{
				Provider: place.provider, Port: 3128, Placement: v1.Placement{Region: place.region, Zone: place.zone},
				HealthCheck: v1.HealthCheck{ReplaceAfter: "10m"},
			},
			Status: v1.ProxyStatus{
				Phase: v1.PhaseRunning, ProviderID: place.zone + "/proxy-" + fmt.Sprint(1000+i), Healthy: &yes,
				ObservedGeneration: 1, IP: address, EgressIP: address,
				Since: now.Add(-time.Duration(37+i*11) * time.Minute), InstanceCreatedAt: now.Add(-38 * time.Minute),
				Conditions: []v1.Condition{
					{
						Type: v1.ConditionProvisioned, Status: v1.ConditionTrue, Reason: v1.ReasonCreated,
						Message: "running with an address", LastTransitionTime: now.Add(-37 * time.Minute),
					},
					{
						Type: v1.ConditionHealthy, Status: v1.ConditionTrue, Reason: v1.ReasonHealthy,
						Message: "CONNECT in 38 ms", LastTransitionTime: now.Add(-36 * time.Minute),
					},
				},
			},
		}
		f.proxies = append(f.proxies, varyState(p, i, now))
	}
	return f
}

// newHealthyFleet returns two ready proxies. With withoutTraffic, it has no problem.
func newHealthyFleet() *fakeFleet {
	f := newFakeFleet(time.Now(), 2)
	f.isHealthy = true
	return f
}

// varyState puts some proxies into a state other than healthy.
func varyState(p v1.Proxy, i int, now time.Time) v1.Proxy {
	no := false
	unprovisioned := func(phase v1.Phase, reason, message string, next time.Duration) {
		p.Status = v1.ProxyStatus{Phase: phase, Since: now.Add(-time.Duration(i) * 9 * time.Second)}
		p.Status.SetCondition(now, v1.Condition{
			Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason, Message: message,
		})
		if next > 0 {
			p.Status.NextAttemptAt = now.Add(next)
		}
	}
	switch i % 16 {
	case 2:
		unprovisioned(v1.PhasePending, v1.ReasonQuotaExceeded, "IN_USE_ADDRESSES: 8 of 8 are in use", 213*time.Second)
	case 5:
		p.Status.Healthy = &no
		p.Status.SetCondition(now, v1.Condition{
			Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: v1.ReasonNoEgress,
			Message: "503 from the proxy after 2.1 s; the target is reachable directly",
		})
	case 7:
		unprovisioned(v1.PhaseProvisioning, v1.ReasonProvisioning, "the guest has no address yet", 0)
	case 9:
		p.Status.Held = true
	case 11:
		unprovisioned(v1.PhaseBlocked, v1.ReasonPermanentError, "image debian-11-squid not found", time.Hour)
	case 14:
		p.Status.Phase, p.Status.Healthy = v1.PhaseReplacing, nil
	}
	return p
}
