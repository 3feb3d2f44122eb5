package v1

import (
	"cmp"
	"time"
)

// The kinds of documents. One without a kind is a Proxy.
const (
	KindProxy = "Proxy"
	KindPool  = "Pool"
)

// Pool keeps a number of proxies, its members, ready.
type Pool struct {
	Kind     string     `json:"kind,omitempty"` // KindPool in all output
	Metadata Metadata   `json:"metadata"`
	Spec     PoolSpec   `json:"spec"`
	Status   PoolStatus `json:"status,omitzero"`
}

// PoolSpec is the desired state of a Pool. It is stored in workflow histories: never rename or
// retype a field.
type PoolSpec struct {
	// Replicas is required, so that leaving it out cannot delete every member.
	Replicas *int          `json:"replicas"`
	Template PoolTemplate  `json:"template"`
	Spread   []SpreadEntry `json:"spread,omitempty"`
	Rotation Rotation      `json:"rotation,omitzero"`
	Rollout  Rollout       `json:"rollout,omitzero"`
	Idle     Idle          `json:"idle,omitzero"`
	// MaxCreatesPerHour limits the members created in any hour. Zero selects a default.
	MaxCreatesPerHour int `json:"maxCreatesPerHour,omitempty"`
}

// PoolTemplate describes the members of a Pool.
type PoolTemplate struct {
	Labels map[string]string `json:"labels,omitempty"`
	Spec   ProxySpec         `json:"spec"`
}

// SpreadEntry is a place for members. It overrides the template's provider and placement.
type SpreadEntry struct {
	Provider  string    `json:"provider,omitempty"`
	Placement Placement `json:"placement,omitzero"`
	Weight    int       `json:"weight,omitempty"` // zero means 1
	// Max limits the entry's share of the replicas; zero means no limit. A surge may exceed it.
	Max int `json:"max,omitempty"`
	// Standby gives the entry members only while the others cannot fill the Pool.
	Standby bool `json:"standby,omitempty"`
}

// Rotation replaces members by age and for bans.
type Rotation struct {
	MaxAge Duration `json:"maxAge,omitempty"` // empty: never
	// MaxBans replaces a member once this many sites have banned its exit IP. Zero means never.
	MaxBans int `json:"maxBans,omitempty"`
}

// Rollout limits how members are replaced.
type Rollout struct {
	// MaxSurge is how many members may exist beyond the replicas, counting those being deleted.
	// A percentage rounds up. The default is 25%.
	MaxSurge IntOrPercent `json:"maxSurge,omitempty"`
	// MaxUnavailable is how far a replacement may take the ready members below the replicas.
	// A percentage rounds down. The default is 0.
	MaxUnavailable IntOrPercent `json:"maxUnavailable,omitempty"`
	// MinReady is how long a new member must stay ready before it replaces another. It gets
	// traffic meanwhile. Empty means 0.
	MinReady Duration `json:"minReady,omitempty"`
}

// Idle shrinks an unused Pool until the next request.
type Idle struct {
	After    Duration `json:"after,omitempty"` // empty: never
	Replicas int      `json:"replicas,omitempty"`
}

// Scale is a request to set a Pool's replicas.
type Scale struct {
	Replicas *int `json:"replicas"`
}

// Defaults of a PoolSpec. The durations apply to members whose template leaves them out.
const (
	DefaultMaxSurge           IntOrPercent = "25%"
	DefaultMemberDrainTimeout Duration     = "60s"
	DefaultMemberReplaceAfter Duration     = "10m"
)

// Size returns the replicas, or 0 if they are missing.
func (s PoolSpec) Size() int {
	if s.Replicas == nil {
		return 0
	}
	return *s.Replicas
}

// Entries returns the spread with the template and the defaults filled in. Without a spread, the
// template is the only entry.
//
// An entry inherits the placement fields that it leaves out, except from a template of another
// provider. Region and zone are inherited together.
func (s PoolSpec) Entries() []SpreadEntry {
	template := s.Template.Spec
	if len(s.Spread) == 0 {
		return []SpreadEntry{{Provider: template.Provider, Placement: template.Placement, Weight: 1}}
	}
	entries := make([]SpreadEntry, len(s.Spread))
	for i, e := range s.Spread {
		e.Provider, e.Weight = cmp.Or(e.Provider, template.Provider), cmp.Or(e.Weight, 1)
		if template.Provider == "" || template.Provider == e.Provider {
			e.Placement = e.Placement.inherit(template.Placement)
		}
		entries[i] = e
	}
	return entries
}

func (p Placement) inherit(from Placement) Placement {
	if p.Region == "" && p.Zone == "" {
		p.Region = from.Region
		p.Zone = from.Zone
	}
	p.MachineType, p.Image = cmp.Or(p.MachineType, from.MachineType), cmp.Or(p.Image, from.Image)
	return p
}

// MemberSpec returns the spec of a member on one of PoolSpec.Entries.
func (t PoolTemplate) MemberSpec(e SpreadEntry) ProxySpec {
	spec := t.Spec
	spec.Provider = e.Provider
	spec.Placement = e.Placement
	spec.DrainTimeout = cmp.Or(spec.DrainTimeout, DefaultMemberDrainTimeout)
	spec.HealthCheck.ReplaceAfter = cmp.Or(spec.HealthCheck.ReplaceAfter, DefaultMemberReplaceAfter)
	return spec
}

// Limits returns the surge and the unavailability as counts. If both round to zero, one member
// may be unavailable, because nothing could be replaced otherwise.
func (r Rollout) Limits(replicas int) (surge, unavailable int) {
	surge = cmp.Or(r.MaxSurge, DefaultMaxSurge).of(replicas, true)
	unavailable = r.MaxUnavailable.of(replicas, false)
	if surge == 0 && unavailable == 0 {
		unavailable = 1
	}
	return min(surge, replicas), min(unavailable, replicas)
}

// Redacted returns the spec with its template's user-data redacted.
func (s PoolSpec) Redacted() PoolSpec {
	s.Template.Spec = s.Template.Spec.Redacted()
	return s
}

// Restored replaces a placeholder in s with the user-data of stored. It returns a *FieldError if
// the placeholder is for other content.
func (s PoolSpec) Restored(stored PoolSpec) (_ PoolSpec, err error) {
	s.Template.Spec, err = s.Template.Spec.Restored(stored.Template.Spec)
	return s, renameField(err, "spec", templateSpecField)
}

// PoolEvent is an entry in a Pool's timeline.
type PoolEvent struct {
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
	Detail string    `json:"detail,omitempty"`
}
