// Package feedback implements the activities that act on client reports of bans and timeouts.
package feedback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.temporal.io/sdk/activity"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
)

// Values of Decision.Do.
const (
	ActionHold    = "hold"
	ActionReplace = "replace"
)

// Values of Decision.Refused.
const (
	RefusedBudget = "budget" // the provider's hourly budget is spent
	RefusedFloor  = "floor"  // too few of the provider's proxies would stay usable
	RefusedGone   = "gone"   // the instance was replaced or is already out of service
	// RefusedDisruption defers a replacement until the disruption budget has a free slot.
	RefusedDisruption = "disruption"
	// RefusedPool defers the hold of a member until its Pool's maxUnavailable has room.
	RefusedPool = "pool"
)

// Activities holds and replaces proxies in response to client reports.
type Activities struct {
	Fleet   Fleet
	Metrics *Metrics // may be nil
	// Disruption is the size of each provider's disruption budget.
	Disruption disruption.Size
}

// Fleet is the part of the fleet client that feedback needs.
type Fleet interface {
	// Proxies returns a provider's proxies in every phase.
	Proxies(ctx context.Context, provider string) ([]v1.Proxy, error)
	// Hold and Replace are idempotent per requestID. They return false and no error if the
	// instance has been replaced or the proxy rejects the request.
	Hold(ctx context.Context, a ReportedInstance, h v1.Hold, requestID string) (requested bool, err error)
	Replace(ctx context.Context, a ReportedInstance, reason, requestID string) (requested bool, err error)
	// FindPool returns the zero Pool if there is none.
	FindPool(ctx context.Context, namespace, name string) (v1.Pool, error)
}

// ReportedInstance identifies a proxy instance that clients have reported. CreatedAt is its creation time.
type ReportedInstance struct {
	Provider  string    `json:"provider"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       string    `json:"uid"`
	CreatedAt time.Time `json:"madeAt,omitzero"`
}

// Key returns namespace/name.
func (a ReportedInstance) Key() string { return a.Namespace + "/" + a.Name }

// Is reports whether both are the same instance.
func (a ReportedInstance) Is(b ReportedInstance) bool {
	return a.Key() == b.Key() && a.UID == b.UID && a.CreatedAt.Equal(b.CreatedAt)
}

// CapacityInput is the input of LookAtPool.
type CapacityInput struct {
	Instances []ReportedInstance `json:"accused"`
	// Leaving holds the keys of recently held or replaced proxies. They count as unusable even
	// if the listing lags.
	Leaving []string `json:"leaving,omitempty"`
}

// Counts holds the size of a provider's fleet.
type Counts struct {
	Total  int `json:"total"`  // excludes proxies being deleted
	Usable int `json:"usable"` // available to clients
}

// Capacity is the result of LookAtPool.
type Capacity struct {
	Providers map[string]Counts `json:"providers,omitempty"`
	// StillUsable holds the keys of the reported instances that are still usable.
	StillUsable []string `json:"there,omitempty"`
	// Slots is the free disruption budget by provider. Results recorded by older releases
	// have no entry, which means no limit.
	Slots map[string]int `json:"slots,omitempty"`
	// Members holds the keys of the reported instances that belong to a Pool.
	Members []string `json:"members,omitempty"`
	// Pools holds their Pools. A member that is in none of them may not be held.
	Pools []PoolCapacity `json:"pools,omitempty"`
}

// Decision is the action chosen for a reported instance.
type Decision struct {
	ReportedInstance
	Action  string      `json:"do"`
	Domains int         `json:"domains"`
	Refused string      `json:"refused,omitempty"` // empty if the action is allowed
	Reason  string      `json:"reason,omitempty"`
	For     v1.Duration `json:"for,omitempty"` // duration of a hold
}

// ActInput is the input of ActOnFeedback. Request is an idempotency key.
type ActInput struct {
	Decisions []Decision `json:"verdicts"`
	Request   string     `json:"request"`
}

// ActResult holds the keys of the proxies that accepted a request.
type ActResult struct {
	Accepted []string `json:"asked,omitempty"`
}

// LookAtPool returns the capacity of every provider that has a reported instance. "Pool" in its
// name means the proxies of one provider, not a v1.Pool.
func (f *Activities) LookAtPool(ctx context.Context, in CapacityInput) (Capacity, error) {
	out := Capacity{Providers: map[string]Counts{}, Slots: map[string]int{}}
	l := lister{f.Fleet, map[string][]v1.Proxy{}}
	var members []v1.Proxy
	for _, a := range in.Instances {
		if _, known := out.Providers[a.Provider]; known {
			continue
		}
		proxies, err := l.proxies(ctx, a.Provider)
		if err != nil {
			return out, err
		}
		var usableKeys []string
		out.Providers[a.Provider], usableKeys = countUsable(proxies, in)
		out.StillUsable = append(out.StillUsable, usableKeys...)
		out.Slots[a.Provider] = f.freeSlots(proxies, in.Leaving)
		for _, p := range proxies {
			if id := instanceOf(p); p.Metadata.Pool != "" && slices.ContainsFunc(in.Instances, id.Is) {
				out.Members, members = append(out.Members, id.Key()), append(members, p)
			}
		}
	}
	var err error
	out.Pools, err = f.poolCapacities(ctx, l, members, in.Leaving)
	return out, err
}

// freeSlots also counts feedback's recent replacements, which the listing may not show yet.
func (f *Activities) freeSlots(proxies []v1.Proxy, leaving []string) int {
	budget := disruption.ForProxies(f.Disruption, proxies, time.Now())
	for _, p := range proxies {
		if key := instanceOf(p).Key(); !p.Status.Held && p.Metadata.Pool == "" && slices.Contains(leaving, key) {
			budget.Take(key)
		}
	}
	return budget.Free()
}

// countUsable counts proxies and returns the keys of the reported ones that are still usable.
func countUsable(proxies []v1.Proxy, in CapacityInput) (s Counts, usableKeys []string) {
	for _, p := range proxies {
		if p.Status.Phase == v1.PhaseDeleting {
			continue
		}
		s.Total++
		if !staysUsable(p, in.Leaving) {
			continue
		}
		s.Usable++
		if id := instanceOf(p); slices.ContainsFunc(in.Instances, id.Is) {
			usableKeys = append(usableKeys, id.Key())
		}
	}
	return s, usableKeys
}

// staysUsable reports whether p is in service, is not retiring, and was not just held or replaced.
func staysUsable(p v1.Proxy, leaving []string) bool {
	_, usable := v1.EndpointOf(p)
	_, retiring := p.Status.Condition(v1.ConditionRetiring)
	return usable && !retiring && !slices.Contains(leaving, instanceOf(p).Key())
}

func instanceOf(p v1.Proxy) ReportedInstance {
	return ReportedInstance{
		Provider: p.Spec.Provider, Namespace: p.Metadata.Namespace, Name: p.Metadata.Name,
		UID: p.Metadata.UID, CreatedAt: p.Status.InstanceCreatedAt,
	}
}

// ActOnFeedback applies the decisions and writes an audit log entry for each accepted request.
func (f *Activities) ActOnFeedback(ctx context.Context, in ActInput) (out ActResult, err error) {
	var errs []error
	for _, d := range in.Decisions {
		if d.Refused != "" {
			f.Metrics.refused(d)
			continue
		}
		requested, err := f.apply(ctx, d, in.Request)
		if err != nil { // continue with the other proxies
			errs = append(errs, fmt.Errorf("%s: %w", d.Key(), err))
		}
		if !requested {
			continue
		}
		out.Accepted = append(out.Accepted, d.Key())
		f.Metrics.acted(d)
		activity.GetLogger(ctx).Info("audit", "who", "feedback", "action", d.Action, "namespace", d.Namespace, "name", d.Name,
			"provider", d.Provider, "reason", d.Reason)
	}
	if len(out.Accepted) > 0 {
		return out, nil // later reports will retry the failed ones
	}
	return out, errors.Join(errs...)
}

func (f *Activities) apply(ctx context.Context, d Decision, requestID string) (requested bool, err error) {
	if d.Action == ActionHold {
		return f.Fleet.Hold(ctx, d.ReportedInstance, v1.Hold{Reason: d.Reason, For: d.For}, requestID)
	}
	return f.Fleet.Replace(ctx, d.ReportedInstance, d.Reason, requestID)
}
