package disruption

import (
	"cmp"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// slotTimeout is how long a replacement may stay in one phase before it loses its slot. A drain
// does not count.
const slotTimeout = 10 * time.Minute

// State classifies a proxy by what replacing it would cost.
type State int

// The states. A held proxy has the state it would have without the hold.
const (
	Ready     State = iota // in service
	Unprobed               // in service, but no health round has seen the instance
	Frozen                 // in service, but an error keeps it from starting a replacement
	Replacing              // its instance is being deleted, or will be as soon as possible
	Down                   // out of service
	Unstarted              // its first create has not succeeded
	Deleting               // no longer part of the group
)

// Member is the part of a proxy's status that a budget needs.
type Member struct {
	Key   string // namespace/name
	State State
	// SlotUntil is when its replacement stops counting; zero if none is under way.
	SlotUntil time.Time
}

// MemberOf classifies a proxy.
func MemberOf(p v1.Proxy) Member {
	m := Member{Key: p.Metadata.Namespace + "/" + p.Metadata.Name, State: stateOf(p)}
	since := cmp.Or(p.Status.DrainUntil, p.Status.Since)
	if c, pending := p.Status.Condition(v1.ConditionReplacementPending); pending && p.Status.Serving() {
		since = c.LastTransitionTime
	}
	replacementStarts := m.State == Down && startingReplacement(p)
	if m.State == Replacing || replacementStarts {
		m.SlotUntil = since.Add(slotTimeout)
	}
	return m
}

func stateOf(p v1.Proxy) State {
	_, pending := p.Status.Condition(v1.ConditionReplacementPending)
	p.Status.Held = false
	_, usable := v1.EndpointOf(p)
	switch s := p.Status; {
	case s.Phase == v1.PhaseDeleting:
		return Deleting
	case s.Phase == v1.PhaseReplacing, pending:
		return Replacing
	case usable:
		return inServiceState(p)
	case (s.Phase == v1.PhasePending || s.Phase == v1.PhaseBlocked) && s.Replacements == 0:
		return Unstarted
	default:
		return Down
	}
}

func inServiceState(p v1.Proxy) State {
	provisioned, known := p.Status.Condition(v1.ConditionProvisioned)
	healthy, _ := p.Status.Condition(v1.ConditionHealthy)
	switch {
	case p.Status.Phase == v1.PhaseBlocked, known && provisioned.Status != v1.ConditionTrue:
		return Frozen
	case healthy.Reason == v1.ReasonNotProbed && !p.Spec.HealthCheck.Disabled:
		return Unprobed
	default:
		return Ready
	}
}

// startingReplacement reports whether a proxy that is down is on its way back into service.
// One that fails repeatedly is not: each attempt would renew its slot.
func startingReplacement(p v1.Proxy) bool {
	s := p.Status
	provisioned, _ := s.Condition(v1.ConditionProvisioned)
	if s.Replacements == 0 || s.FailedInstances > 0 || provisioned.Reason == v1.ReasonCreateFailed {
		return false
	}
	return s.Phase == v1.PhasePending || s.Phase == v1.PhaseProvisioning || s.AwaitingProbe
}
