// Package fleetadapter adapts the fleet client to the interfaces that activities declare.
// Activities cannot import the client, because it imports the workflows that call them.
package hands

import (
	"context"
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

var (
	_ activities.Owners   = Owners{}
	_ activities.Adopters = Adopters{}
	_ activities.Watched  = Watched{}
	_ activities.Probed   = Probed{}
	_ activities.Judged   = Judged{}

	_ activities.ExpectedLister = Watched{}
	_ activities.ProxyLister    = Probed{}
)

// Ownership implements ownership.Reader.
type Owners struct{ *fleet.Client }

// Owner reads the state of an owner's workflow.
func (o Owners) Owner(ctx context.Context, owner, uid string) (activities.OwnerState, error) {
	state, err := o.Client.Owner(ctx, owner, uid)
	return activities.OwnerState(state), err
}

// Adoption implements adoption.Fleet.
type Adopters struct{ *fleet.Client }

// Owner reads the state of an owner's workflow.
func (a Adopters) Owner(ctx context.Context, owner, uid string) (activities.OwnerState, error) {
	return Owners(a).Owner(ctx, owner, uid)
}

// FromMarks rebuilds a proxy from an instance's marks.
func (Adopters) FromMarks(m activities.Marked) (v1.Proxy, error) {
	return fleet.FromMarks(fleet.Marked(m))
}

// Adopt starts the workflow of an existing instance.
func (a Adopters) Adopt(ctx context.Context, m activities.Marked) error {
	err := a.Client.Adopt(ctx, fleet.Marked(m))
	if errors.Is(err, fleet.ErrConflict) {
		return fmt.Errorf("%w: %w", activities.ErrOwned, err)
	}
	return err
}

// Drift implements drift.Fleet.
type Watched struct{ *fleet.Client }

// Running returns a provider's proxies in phase Running.
func (d Watched) Running(ctx context.Context, provider string) ([]activities.Expected, error) {
	return fleet.Running(ctx, d.Client, provider, expected)
}

// Expected returns the proxies of a provider in every phase.
func (d Watched) Expected(ctx context.Context, provider string) ([]activities.Expected, error) {
	return fleet.AllPhases(ctx, d.Client, provider, expected)
}

// expected copies only the fields that a sweep needs, to save memory.
func expected(p v1.Proxy) activities.Expected {
	e := activities.Expected{
		Namespace: p.Metadata.Namespace, Name: p.Metadata.Name, UID: p.Metadata.UID,
		ID: p.Status.ProviderID, IP: p.Status.IP, SpecHash: p.Status.SpecHash,
		NotRunning: p.Status.Phase != v1.PhaseRunning, Member: disruption.MemberOf(p),
	}
	// Before its first create, a proxy has nothing that could be outdated.
	if ref := p.Spec.CloudInit.SecretRef; ref != nil && e.SpecHash != "" {
		e.SecretRef = ref
		hash, spec := p.Status.SpecHash, p.Spec
		e.Made = func(digest string) bool { return proxy.MadeFrom(hash, spec, digest) }
	}
	return e
}

// Hint signals a proxy to recheck its instance.
func (d Watched) Hint(ctx context.Context, e activities.Expected, h activities.Hint) error {
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: e.Namespace, Name: e.Name}}
	return d.Client.Hint(ctx, p, proxy.Hint{Reason: "drift: " + h.Reason, Secret: h.Secret})
}

// Health implements health.Fleet and openproxy.Fleet.
type Probed struct{ *fleet.Client }

// Report signals a probe result to a proxy.
func (f Probed) Report(ctx context.Context, p v1.Proxy, r activities.HealthReport) error {
	return f.Client.Report(ctx, p, proxy.HealthReport{
		Healthy: r.Healthy, Undecided: r.Undecided, Reason: r.Reason, Message: r.Message, EgressIP: r.EgressIP,
	})
}

// ReportOpenProxy signals an open-proxy check result to a proxy.
func (f Probed) ReportOpenProxy(ctx context.Context, p v1.Proxy, o probe.Openness) error {
	return f.Client.ReportOpenProxy(ctx, p, proxy.OpenProxyReport{
		Status: o.Status, Reason: o.Reason, Message: o.Text,
	})
}

// Replace requests a replacement, unless the probed instance is already gone.
func (f Probed) Replace(ctx context.Context, p activities.Failing, reason, requestID string) (requested bool, err error) {
	_, err = f.ReplaceInstance(ctx, p.Namespace, p.Name, requestID, proxy.ReplaceInput{
		Reason: reason, Of: proxy.Subject{UID: p.UID, CreatedAt: p.MadeAt},
	})
	return accepted(err)
}

// Feedback implements feedback.Fleet.
type Judged struct{ *fleet.Client }

// Proxies returns a provider's proxies in every phase.
func (f Judged) Proxies(ctx context.Context, provider string) ([]v1.Proxy, error) {
	return f.OfProvider(ctx, provider)
}

// Hold requests a hold, unless the reported instance is gone or already held.
func (f Judged) Hold(ctx context.Context, a activities.Accused, h v1.Hold, requestID string) (bool, error) {
	target := v1.Proxy{
		Metadata: v1.Metadata{Namespace: a.Namespace, Name: a.Name, UID: a.UID},
		Status:   v1.ProxyStatus{InstanceCreatedAt: a.MadeAt},
	}
	_, err := f.HoldInstance(ctx, target, h, requestID)
	return accepted(err)
}

// Replace requests a replacement, unless the reported instance is already gone.
func (f Judged) Replace(ctx context.Context, a activities.Accused, reason, requestID string) (bool, error) {
	_, err := f.ReplaceInstance(ctx, a.Namespace, a.Name, requestID, proxy.ReplaceInput{
		Reason: reason, Of: proxy.Subject{UID: a.UID, CreatedAt: a.MadeAt},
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
