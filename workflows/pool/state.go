package pool

import (
	"time"

	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const maxTimeline = 50 // events

// State is the workflow state that survives continue-as-new. It is serialised: never rename or
// retype a field.
type State struct {
	Spec       v1.PoolSpec       `json:"spec"`
	Labels     map[string]string `json:"labels,omitempty"`
	Generation int64             `json:"generation"`
	CreatedAt  time.Time         `json:"createdAt"`
	CreatedBy  string            `json:"createdBy,omitempty"` // ID of the request that created the Pool
	Status     v1.PoolStatus     `json:"status"`

	Planner planner.State   `json:"planner"`
	Secrets members.Secrets `json:"secrets,omitzero"`
	// Fallback is the last spec of which a member was established. The Pool repairs with it while the
	// rollout of a later one is stalled. It is nil if that spec was too large, or an earlier release ran it.
	Fallback *v1.PoolSpec `json:"fallback,omitempty"`
	// FallbackSecrets is set if Fallback names other secrets than Spec.
	FallbackSecrets members.Secrets `json:"fallbackSecrets,omitzero"`
	// ListingDown is true if the last watch had to do without Visibility.
	ListingDown bool `json:"listingDown,omitempty"`

	LastUsed time.Time `json:"lastUsed,omitzero"`
	// SleepAt is the end of the grace period before the Pool sleeps, if one is under way.
	SleepAt time.Time `json:"sleepAt,omitzero"`
	Asleep  bool      `json:"asleep,omitempty"`

	Deletion *DeleteInput `json:"deletion,omitempty"` // set once a delete was requested

	Handled   []string       `json:"handled,omitempty"` // IDs of applied updates
	Timeline  []v1.PoolEvent `json:"timeline,omitempty"`
	Published string         `json:"published,omitempty"` // digest of the memo
}

// replicas returns the number of members wanted now.
func (s *State) replicas() int {
	switch {
	case s.Deletion != nil:
		return 0
	case s.Asleep:
		return min(s.Spec.Idle.Replicas, s.Spec.Size())
	default:
		return s.Spec.Size()
	}
}

func secretRefsOf(spec v1.PoolSpec) members.SecretRefs {
	template := spec.Template.Spec
	return members.SecretRefs{CloudInit: template.CloudInit.SecretRef, Login: template.AuthRef, TLS: template.TLS}
}

func (s *State) secretRefs() members.SecretRefs {
	if s.Deletion != nil {
		return members.SecretRefs{}
	}
	return secretRefsOf(s.Spec)
}

// target returns the planner's input. s.Secrets must have been read for the current spec.
func (s *State) target(name, uid string) planner.Target {
	return planner.Target{
		Name: name, Seed: uid, Spec: s.Spec, Replicas: s.replicas(),
		Content: contentHasher(s.secretRefs(), s.Secrets), SecretError: s.Secrets.Error,
		Fallback: s.fallbackTarget(),
	}
}

// contentHasher returns the planner.Target.Content of a template with those secrets.
func contentHasher(refs members.SecretRefs, secrets members.Secrets) func(v1.ProxySpec) string {
	if refs == (members.SecretRefs{}) || secrets.Error != "" {
		return nil
	}
	return func(spec v1.ProxySpec) string {
		userData := secrets.CloudInit
		if inline, ok := spec.CloudInit.StandsFor(); ok {
			userData = inline
		}
		return planner.ContentHash(proxy.SpecHash(spec, userData), secrets.Login, secrets.Certificate)
	}
}

func (s *State) addEvent(e v1.PoolEvent) {
	e.Detail = plaintext.Truncate(e.Detail, payload.MaxMessage)
	s.Timeline = resource.AppendLatest(s.Timeline, e, maxTimeline)
}
