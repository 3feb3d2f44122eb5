package activities

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
	"github.com/egressfleet/egressfleet/providers"
)

// Drift compares what a provider lists with what its proxies show.
type Drift struct {
	Instances *Instances
	Names     func() []string
	Fleet     Watched
	// Disruption is the size of each provider's disruption budget.
	Disruption disruption.Size
	// Metrics may be nil.
	Metrics *SweepMetrics
}

// Watched is what a drift sweep asks of the fleet. The worker makes one of the fleet's client.
type Watched interface {
	// Running returns the proxies of a provider that show themselves as running.
	Running(ctx context.Context, provider string) ([]Expected, error)
	// Hint asks a proxy to look for itself. One that is gone is no error.
	Hint(ctx context.Context, e Expected, h Hint) error
}

// ExpectedLister is an optional interface of a Watched. Without it, a sweep neither counts
// nor repairs proxies that are not running.
type ExpectedLister interface {
	// Expected returns the proxies of a provider in every phase.
	Expected(ctx context.Context, provider string) ([]Expected, error)
}

// Expected is the part of a proxy that a sweep needs.
type Expected struct {
	Namespace, Name, UID string
	ID, IP               string
	// SecretRef is where its user-data comes from; nil for none.
	SecretRef *v1.SecretRef
	// Made reports whether its instance was made with user-data of that digest; nil without
	// a SecretRef.
	Made func(digest string) bool
	// SpecHash is status.specHash.
	SpecHash string
	// NotRunning is true in every phase but Running. Such a proxy is not compared with the listing.
	NotRunning bool
	// Member is the proxy's part in the disruption budget.
	Member disruption.Member
}

func (e Expected) key() string { return e.Namespace + "/" + e.Name }

// Hint says what a sweep noticed about one proxy.
type Hint struct {
	Proxy  string `json:"proxy"` // namespace/name
	ID     string `json:"id"`
	Reason string `json:"reason"`
	Secret bool   `json:"secret,omitempty"` // its user-data has changed
	Error  string `json:"error,omitempty"`  // it could not be told
	// Deferred is why the hint was left to a later sweep.
	Deferred string `json:"deferred,omitempty"`
}

// DriftReport is what one sweep saw. Unlisted counts the hints that are not listed.
type DriftReport struct {
	Provider string   `json:"provider"`
	Running  int      `json:"running"`
	Listed   int      `json:"listed"`
	Omitted  []string `json:"omitted,omitempty"`
	Hinted   int      `json:"hinted"`
	Hints    []Hint   `json:"hints,omitempty"`
	Unlisted int      `json:"unlisted,omitempty"`
	// Deferred counts the hints left to a later sweep. They follow the sent ones in Hints.
	Deferred int `json:"deferred,omitempty"`
}

// DriftInput says which provider to look at. A plan gives no hint.
type DriftInput struct {
	Provider string `json:"provider"`
	Plan     bool   `json:"plan,omitempty"`
}

// SweepDrift lists a provider once and gives a hint to every proxy whose instance is
// not as it shows it. The proxies are asked for first: one that is made meanwhile is
// not missed.
func (d *Drift) SweepDrift(ctx context.Context, in DriftInput) (DriftReport, error) {
	return call(ctx, d.Instances, in.Provider, func(ctx context.Context, p providers.Provider) (DriftReport, error) {
		proxies, err := d.proxies(ctx, in.Provider)
		if err != nil {
			return DriftReport{}, err
		}
		all, err := listed(ctx, in.Provider, p)
		if err != nil {
			return DriftReport{}, err
		}
		running := slices.DeleteFunc(slices.Clone(proxies), func(e Expected) bool { return e.NotRunning })
		r := DriftReport{Provider: in.Provider, Running: len(running), Listed: len(all.Instances)}
		r.Omitted = someOf(all.Omitted)
		var hints []Hint
		drifting := map[string]bool{}
		for i, h := range drifted(running, all) {
			if h.Reason != "" {
				drifting[h.Proxy] = true
				hints = append(hints, d.tell(ctx, running[i], h, in.Plan))
			}
		}
		changed, err := d.secretHints(ctx, in.Provider, proxies, drifting)
		if err != nil {
			return DriftReport{}, err
		}
		for _, c := range changed {
			hints = append(hints, d.tell(ctx, c.to, c.hint, in.Plan))
		}
		r.setHints(hints)
		if !in.Plan {
			d.Metrics.succeed("drift-sweep", in.Provider)
		}
		return r, nil
	})
}

func (d *Drift) proxies(ctx context.Context, provider string) ([]Expected, error) {
	list := d.Fleet.Running
	if fleet, ok := d.Fleet.(ExpectedLister); ok {
		list = fleet.Expected
	}
	proxies, err := list(ctx, provider)
	if err != nil {
		return nil, fmt.Errorf("listing the proxies: %w", err)
	}
	return proxies, nil
}

// tell sends a hint, unless it is deferred or this is a dry run.
func (d *Drift) tell(ctx context.Context, e Expected, h Hint, plan bool) Hint {
	if plan || h.Deferred != "" {
		return h
	}
	if err := d.Fleet.Hint(ctx, e, h); err != nil {
		h.Error = cutTo(err.Error(), proofKept)
	}
	providers.Logger(ctx).Info("drift noticed", slog.String("proxy", h.Proxy), slog.String("id", h.ID),
		slog.String("reason", h.Reason), slog.String("error", h.Error))
	return h
}

// deferredListed keeps a large rollout from crowding other providers' hints out of a result.
const deferredListed = 20

func (r *DriftReport) setHints(hints []Hint) {
	var sent, deferred []Hint
	for _, h := range hints {
		if h.Deferred == "" {
			sent = append(sent, h)
		} else {
			deferred = append(deferred, h)
		}
	}
	limit := ReportBudget()
	r.Hints = Take(&limit, slices.Concat(sent, deferred[:min(len(deferred), deferredListed)]))
	r.Hinted, r.Deferred, r.Unlisted = len(sent), len(deferred), len(hints)-len(r.Hints)
}

// drifted says for every proxy what a listing shows against it; an empty reason for
// nothing. It is pure.
func drifted(running []Expected, all providers.Inventory) []Hint {
	byID := make(map[string]providers.Instance, len(all.Instances))
	for _, i := range all.Instances {
		byID[i.ID] = i
	}
	omitted := omissionOf(running, all)
	out := make([]Hint, len(running))
	for i, e := range running {
		inst, found := byID[e.ID]
		reason := ""
		switch {
		case found:
			reason = differs(e, inst)
		case !omitted(e.ID):
			reason = "is not listed"
		}
		if reason != "" {
			out[i] = Hint{Proxy: e.key(), ID: e.ID, Reason: reason}
		}
	}
	return out
}

// differs says what is wrong with an instance that a proxy shows as running. A listing
// may fill in neither state nor address.
func differs(e Expected, inst providers.Instance) string {
	switch {
	case inst.UID != "" && inst.UID != e.UID:
		return "is listed with another UID"
	case inst.Deleting:
		return "is being deleted"
	case inst.State != "" && inst.State != providers.StateRunning && inst.State != providers.StateProvisioning:
		return cutTo("is "+string(inst.State), proofKept)
	case inst.State == providers.StateRunning && inst.IP != "" && inst.IP != e.IP:
		return "has another address"
	case hasOtherSpec(inst, e.SpecHash):
		return "was created from another spec"
	default:
		return ""
	}
}

// hasOtherSpec reports whether an instance's spec mark has another hash than want. A missing
// or unreadable mark proves nothing.
func hasOtherSpec(inst providers.Instance, want string) bool {
	mark := parseSpecMark(inst.SpecMark)
	return mark != nil && want != "" && mark.SpecHash != want
}

// omissionOf reports which IDs a partial listing says nothing about: those that an
// entry of Omitted names, alone or by their location. Where an entry names nothing that
// is known, it may mean anything.
func omissionOf(running []Expected, all providers.Inventory) func(id string) bool {
	within := func(entry, id string) bool { return id == entry || strings.HasPrefix(id, entry+"/") }
	for _, entry := range all.Omitted {
		known := slices.ContainsFunc(running, func(e Expected) bool { return within(entry, e.ID) }) ||
			slices.ContainsFunc(all.Instances, func(i providers.Instance) bool { return within(entry, i.ID) })
		if !known {
			return func(string) bool { return true }
		}
	}
	return func(id string) bool {
		return slices.ContainsFunc(all.Omitted, func(entry string) bool { return within(entry, id) })
	}
}
