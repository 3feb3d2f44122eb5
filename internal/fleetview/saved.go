package fleetview

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Saved is what a gateway needs of the fleet to serve without Temporal. It is stored, so its fields must keep their
// meaning.
type Saved struct {
	At      time.Time  `json:"at,omitzero"` // zero if nothing has loaded
	Proxies []v1.Proxy `json:"proxies,omitempty"`
}

// Save returns the proxies that can carry traffic.
func (v *View) Save() Saved {
	s := v.latest()
	if s == nil {
		return Saved{}
	}
	saved := Saved{At: s.At.UTC().Truncate(time.Minute)} // so that a fleet at rest gives the same result for a while
	for _, p := range s.Proxies {
		if p.Status.Serving() || p.Status.Draining() {
			saved.Proxies = append(saved.Proxies, forGateway(p))
		}
	}
	return saved
}

// forGateway copies the fields that are known to hold no secret. User data, placements and messages may.
func forGateway(p *v1.Proxy) v1.Proxy {
	instance := p.InstanceSpec()
	placed := p.Placed()
	instance.Placement = v1.Placement{Region: placed.Region, Zone: placed.Zone}
	return v1.Proxy{
		Metadata: p.Metadata,
		Spec: v1.ProxySpec{
			Provider: p.Spec.Provider, Port: instance.Port, Placement: instance.Placement,
			HealthCheck: v1.HealthCheck{ProxyAuthRef: p.Spec.HealthCheck.ProxyAuthRef},
		},
		Status: v1.ProxyStatus{
			Phase: p.Status.Phase, Since: p.Status.Since, IP: p.Status.IP, EgressIP: p.Status.EgressIP,
			Healthy: p.Status.Healthy, Held: p.Status.Held, AwaitingProbe: p.Status.AwaitingProbe,
			InstanceCreatedAt: p.Status.InstanceCreatedAt, InstanceSpec: &instance,
			Certificate: p.Status.Certificate, DrainUntil: p.Status.DrainUntil, LoginDigest: p.Status.LoginDigest,
		},
	}
}

// Restore makes Current return saved as a stale state, until the first refresh succeeds. It does nothing after that.
func (v *View) Restore(saved Saved) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if saved.At.IsZero() || v.snapshot.Load() != nil {
		return
	}
	v.listing = Listing{}
	for i := range saved.Proxies {
		v.listing.Proxies = append(v.listing.Proxies, &saved.Proxies[i])
	}
	v.restored = true
	v.publish(saved.At, true)
	v.changes.notify()
}
