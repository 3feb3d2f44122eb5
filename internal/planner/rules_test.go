package planner

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The checks in this file judge a plan by the simulated proxies, not by the planner's records. The
// numbers are those of the rules in docs/reference/pool-failures.md.

// snapshot is the world before a plan.
type snapshot struct {
	ready  int
	served []*simProxy // those that have served and are not being deleted
}

func (s *simulator) snapshot() snapshot {
	before := snapshot{ready: s.ready()}
	for _, p := range s.proxies {
		if p.served && !p.deleting() {
			before.served = append(before.served, p)
		}
	}
	return before
}

func (p *simProxy) stuck() bool {
	c, _ := p.Status.Condition(v1.ConditionDeleting)
	refused := p.deleting() && c.Reason != ""
	return refused || p.overdue
}

// checkDeletes checks rule 1: never trade a member for nothing.
func (s *simulator) checkDeletes(before snapshot) {
	size := s.spec.Size()
	surge, unavailable := s.spec.Rollout.Limits(size)
	floor := size - max(unavailable, s.count((*simProxy).held))
	require.GreaterOrEqual(s.t, s.ready(), min(before.ready, floor), "rule 1: ready members")
	if !slices.ContainsFunc(before.served, (*simProxy).deleting) {
		return
	}
	left := s.count(func(p *simProxy) bool { return p.served && !p.deleting() || p.held() })
	require.GreaterOrEqual(s.t, left, size-unavailable, "rule 1: members that have served")
	if left < size {
		require.Empty(s.t, s.secretError, "rule 1: a member went ahead of a replacement that cannot be created")
	}
	for _, p := range before.served {
		if scaledDown := len(before.served) > size+surge; p.deleting() && before.ready == 0 && !scaledDown {
			require.True(s.t, left >= size || s.isLost(p), "rule 1: a member that may recover was deleted")
		}
	}
}

// isLost allows for a new member whose time down adds up over several failures.
func (s *simulator) isLost(p *simProxy) bool {
	patience := p.Spec.HealthCheck.ReplaceAfter.Or(0)
	expired := p.Status.Certificate.SHA256 != "" && s.now.After(p.Status.Certificate.NotAfter)
	return p.Status.ProviderID == "" || p.Status.AwaitingProbe || s.now.Sub(p.downAt) >= patience ||
		expired || s.spec.Rollout.MinReady != ""
}

// checkCreates checks the surge of rule 2, the spending of rule 3, and each entry's max.
func (s *simulator) checkCreates(before snapshot) {
	if len(s.plan.Create) == 0 {
		return
	}
	size := s.spec.Size()
	surge, _ := s.spec.Rollout.Limits(size)
	r := newRound(s.state, s.target(), s.now)
	r.countEntries()
	for i, a := range s.plan.Create {
		e := r.sourceOf(s.state.Find(a.Name))
		later := len(s.plan.Create) - 1 - i
		takeRoom := s.count(func(p *simProxy) bool {
			stranded := p.stuck() || !p.downAt.IsZero() && before.ready > 0
			vacant := p.stuck() && p.Status.ProviderID == ""
			return !vacant && (!stranded || p.Spec.Provider == e.Provider)
		})
		require.LessOrEqual(s.t, takeRoom-later, size+surge, "rule 2: surge on %s", e.Provider)
		require.LessOrEqual(s.t, e.current, e.limit(), "max of %s", e.Provider)
	}
	if s.plan.Fallback {
		require.Equal(s.t, v1.ReasonRollingOut, s.reason(v1.ConditionProgressing), "rule 5: a repair hides the rollout")
	}
	limit := s.plan.Status.MaxCreatesPerHour
	spent := len(s.creates) - slices.IndexFunc(s.creates, s.now.Add(-time.Hour).Before)
	require.LessOrEqual(s.t, spent, limit, "maxCreatesPerHour")
	if before.ready >= size && limit > 1 {
		require.Less(s.t, spent, limit, "rule 3: a rotation took the last create")
	}
}

// checkStatus checks rule 5: the status tells the truth.
func (s *simulator) checkStatus() {
	status, size, ready := s.plan.Status, s.spec.Size(), s.ready()
	if !s.state.Listed && s.listingDown {
		return // a new workflow cannot know its members yet
	}
	require.Equal(s.t, ready, status.ReadyReplicas, "rule 5: ready members")
	if ready == 0 && size > 0 {
		require.Equal(s.t, v1.ReasonTooFewReady, s.reason(v1.ConditionAvailable), "rule 5: no member is ready")
	}
	verified := s.count(func(p *simProxy) bool { return p.ready() && !p.Status.Unverified() })
	require.Equal(s.t, verified < ready, s.reason(v1.ConditionMembersUnverified) != "", "rule 5: unverified members")
	if verified == 0 && size > 0 {
		require.NotEqual(s.t, v1.ReasonEnoughReady, s.reason(v1.ConditionAvailable), "rule 5: no member is verified")
	}
	stuck := s.count(func(p *simProxy) bool { return p.stuck() && p.Status.ProviderID != "" })
	require.GreaterOrEqual(s.t, status.StrandedReplicas, stuck, "rule 5: stranded members")
	if maxAge := s.spec.Rotation.MaxAge.Or(0); maxAge > 0 {
		limit := maxAge + maxRotationDelay + s.spec.Rollout.MinReady.Or(0)
		if s.count(func(p *simProxy) bool { return p.ready() && s.now.Sub(p.Metadata.CreatedAt) > limit }) > 0 {
			require.NotEmpty(s.t, s.reason(v1.ConditionMaxAgeExceeded), "rule 5: maxAge")
		}
	}
	if ready+s.count((*simProxy).held) < size && s.count(s.mayHelp) == 0 {
		require.NotEmpty(s.t, s.reason(v1.ConditionStalled), "rule 5: short, with nothing under way: %+v", status)
	}
}

// mayHelp reports whether the Pool has cause to wait for p: it is starting, may recover or is leaving.
func (s *simulator) mayHelp(p *simProxy) bool {
	switch state := ReportOf(p.Proxy, s.now).State; {
	case p.deleting():
		return !p.stuck()
	case state == Unhealthy:
		patience := p.Spec.HealthCheck.ReplaceAfter.Or(0)
		return patience == 0 || s.now.Sub(p.downAt) < patience || s.listingDown
	case state == Ready:
		return s.now.Sub(p.listedAt) < s.spec.Rollout.MinReady.Or(0)
	default:
		return state == Starting
	}
}
