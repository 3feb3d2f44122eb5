// Package fleetadapter adapts the fleet client to the interfaces that activities declare.
// Activities cannot import the client, because it imports the workflows that call them.
package fleetadapter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

var (
	_ ownership.Reader = Ownership{}
	_ adoption.Fleet   = Adoption{}
	_ drift.Fleet      = Drift{}
	_ health.Fleet     = Health{}
	_ feedback.Fleet   = Feedback{}
	_ members.Fleet    = fleet.Members{}
)

// Ownership implements ownership.Reader.
type Ownership struct{ *fleet.Client }

// OpenUIDs returns the UIDs of the open proxies.
func (o Ownership) OpenUIDs(ctx context.Context) (map[string]bool, error) {
	return fleet.CachedUIDs(ctx, o.Client)
}

// Adoption implements adoption.Fleet.
type Adoption struct{ *fleet.Client }

// FromMarks rebuilds a proxy from an instance's marks.
func (Adoption) FromMarks(m adoption.Marks) (v1.Proxy, error) {
	return fleet.FromMarks(m)
}

// Adopt starts the workflow of an existing instance.
func (a Adoption) Adopt(ctx context.Context, m adoption.Marks) error {
	err := a.Client.Adopt(ctx, m)
	if errors.Is(err, fleet.ErrConflict) {
		return fmt.Errorf("%w: %w", adoption.ErrOwned, err)
	}
	return err
}

// Drift implements drift.Fleet.
type Drift struct{ *fleet.Client }

// Expected returns the proxies of a provider in every phase.
func (d Drift) Expected(ctx context.Context, provider string) ([]drift.Expected, error) {
	return fleet.Cached(ctx, d.Client, provider, expected)
}

// expected copies only the fields that a sweep needs, to save memory.
func expected(p v1.Proxy) drift.Expected {
	e := drift.Expected{
		Namespace: p.Metadata.Namespace, Name: p.Metadata.Name, UID: p.Metadata.UID,
		ID: p.Status.ProviderID, IP: p.Status.IP, SpecHash: p.Status.SpecHash,
		Reported:   &v1.Placement{Region: p.Status.Region, Zone: p.Status.Zone, MachineType: p.Status.MachineType},
		NotRunning: p.Status.Phase != v1.PhaseRunning, Member: disruption.MemberOf(p),
		AwaitsConfig: awaitsConfig(p.Status), Generation: p.Metadata.Generation, LastWorked: lastWorked(p.Status),
	}
	if p.Metadata.Pool != "" { // its Pool rolls out changed secrets
		return e
	}
	// Before its first create, a proxy has nothing that could be outdated.
	if ref := p.Spec.CloudInit.SecretRef; ref != nil && e.SpecHash != "" {
		e.SecretRef = ref
		hash, spec := p.Status.SpecHash, p.Spec
		e.MatchesDigest = func(digest string) bool { return proxy.MatchesSpecHash(hash, spec, digest) }
	}
	// If the reference itself was edited, the proxy is already replacing its instance.
	if ref := p.Spec.AuthRef; ref != nil && p.Status.LoginDigest != "" && *ref == p.InstanceSpec().AuthRef {
		e.AuthRef = ref
		e.LoginDigest = p.Status.LoginDigest
	}
	if ref := p.Spec.TLS; ref != nil && p.Status.Certificate.SHA256 != "" && *ref == p.InstanceSpec().TLS {
		e.TLS = ref
		e.Certificate = p.Status.Certificate.SHA256
	}
	return e
}

// awaitsConfig leaves out the proxies that are blocked by their instances' failures. No listing disproves those, and
// each new attempt would be billed.
func awaitsConfig(s v1.ProxyStatus) bool {
	switch s.Phase {
	case v1.PhaseBlocked:
		c, _ := s.Condition(v1.ConditionProvisioned)
		return slices.Contains(proxy.AwaitingConfigReasons(), c.Reason)
	case v1.PhaseDeleting:
		c, _ := s.Condition(v1.ConditionDeleting)
		return slices.Contains(proxy.AwaitingConfigReasons(), c.Reason)
	default:
		return false
	}
}

// lastWorked tells a new error from an old one. A proxy whose reads fail stays Blocked until one succeeds. One whose
// writes fail passes through other phases with each attempt, so only a new instance shows that it has succeeded.
func lastWorked(s v1.ProxyStatus) time.Time {
	provisioned, _ := s.Condition(v1.ConditionProvisioned)
	if readFails := provisioned.Status == v1.ConditionUnknown; readFails {
		return s.Since
	}
	return s.InstanceCreatedAt
}

// Hint signals a proxy to recheck its instance.
func (d Drift) Hint(ctx context.Context, e drift.Expected, h drift.Hint) error {
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: e.Namespace, Name: e.Name}}
	hint := proxy.Hint{Reason: "drift: " + h.Reason, Secret: h.Secret, ProviderChanged: h.Release}
	if h.Reported != (v1.Placement{}) {
		hint.Renew = true
		hint.InstanceID = e.ID
		hint.Reported = h.Reported
	}
	return d.Client.Hint(ctx, p, hint)
}

// Health implements health.Fleet and openproxy.Fleet.
type Health struct{ *fleet.Client }

// OfProvider returns a provider's proxies in every phase.
func (f Health) OfProvider(ctx context.Context, provider string) ([]v1.Proxy, error) {
	return fleet.Cached(ctx, f.Client, provider, func(p v1.Proxy) v1.Proxy { return p })
}

// Report signals a probe result to a proxy.
func (f Health) Report(ctx context.Context, p v1.Proxy, r health.Report) error {
	return f.Client.Report(ctx, p, proxy.HealthReport{
		Healthy: r.Healthy, Undecided: r.Undecided, Reason: r.Reason, Message: r.Message, EgressIP: r.EgressIP,
	})
}

// Find returns a proxy, or the zero Proxy if it does not exist.
func (f Health) Find(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	p, err := f.Get(ctx, namespace, name)
	if errors.Is(err, fleet.ErrNotFound) {
		return v1.Proxy{}, nil
	}
	return p, err
}

// RoundsPaused reports whether the health schedule is paused.
func (f Health) RoundsPaused(ctx context.Context) (bool, error) {
	return f.SchedulePaused(ctx, schedules.HealthRound().ID)
}

// CheckInstance prompts a proxy to check its instance, unless the drift schedule is paused.
func (f Health) CheckInstance(ctx context.Context, p v1.Proxy) error {
	if paused, err := f.SchedulePaused(ctx, schedules.DriftSweep().ID); paused || err != nil {
		return err
	}
	return f.Hint(ctx, p, proxy.Hint{Reason: "a gateway ejected the proxy"})
}

// ReportOpenProxy signals an open-proxy check result to a proxy.
func (f Health) ReportOpenProxy(ctx context.Context, p v1.Proxy, o probe.Openness) error {
	return f.Client.ReportOpenProxy(ctx, p, proxy.OpenProxyReport{
		Status: o.Status, Reason: o.Reason, Message: o.Text,
	})
}

// Replace requests a replacement, unless the probed instance is already gone.
func (f Health) Replace(ctx context.Context, p health.Failing, reason, requestID string) (requested bool, err error) {
	_, err = f.ReplaceInstance(ctx, p.Namespace, p.Name, requestID, proxy.ReplaceInput{
		Reason: reason, Of: proxy.InstanceIdentity{UID: p.UID, CreatedAt: p.CreatedAt},
	})
	return accepted(err)
}

// Feedback implements feedback.Fleet.
type Feedback struct{ *fleet.Client }

// Proxies returns a provider's proxies in every phase.
func (f Feedback) Proxies(ctx context.Context, provider string) ([]v1.Proxy, error) {
	return Health(f).OfProvider(ctx, provider)
}

// FindPool returns a Pool, or the zero Pool if it does not exist.
func (f Feedback) FindPool(ctx context.Context, namespace, name string) (v1.Pool, error) {
	p, err := f.GetPool(ctx, namespace, name)
	if errors.Is(err, fleet.ErrNoPool) {
		return v1.Pool{}, nil
	}
	return p, err
}

// Hold requests a hold, unless the reported instance is gone or already held.
func (f Feedback) Hold(ctx context.Context, a feedback.ReportedInstance, h v1.Hold, requestID string) (bool, error) {
	target := v1.Proxy{
		Metadata: v1.Metadata{Namespace: a.Namespace, Name: a.Name, UID: a.UID},
		Status:   v1.ProxyStatus{InstanceCreatedAt: a.CreatedAt},
	}
	_, err := f.HoldInstance(ctx, target, h, requestID)
	return accepted(err)
}

// Replace requests a replacement, unless the reported instance is already gone.
func (f Feedback) Replace(ctx context.Context, a feedback.ReportedInstance, reason, requestID string) (bool, error) {
	_, err := f.ReplaceInstance(ctx, a.Namespace, a.Name, requestID, proxy.ReplaceInput{
		Reason: reason, Of: proxy.InstanceIdentity{UID: a.UID, CreatedAt: a.CreatedAt},
	})
	return accepted(err)
}

// accepted maps a conflict or a missing proxy to false without an error.
func accepted(err error) (bool, error) {
	if _, conflict := errors.AsType[*fleet.ConflictError](err); conflict || errors.Is(err, fleet.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
