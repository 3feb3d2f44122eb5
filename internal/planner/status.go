package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// status describes the Pool after the plan.
func (r *round) status() v1.PoolStatus {
	s := r.plan.Status
	s.DesiredReplicas = r.target.Replicas
	s.MaxCreatesPerHour = r.createLimit()
	s.Replicas, s.ReadyReplicas = r.count((*Member).live), r.count((*Member).ready)
	s.UpdatedReplicas, s.DeletingReplicas = r.count(r.updated), len(r.Members)-s.Replicas
	exits := map[string]bool{}
	for _, m := range r.filter((*Member).ready) {
		exits[m.Exit] = true
	}
	s.DistinctExitIPs = len(exits)
	for _, e := range r.entries {
		s.Spread = append(s.Spread, r.spreadStatus(e))
	}
	s.Conditions = []v1.Condition{r.available(s), r.progressing()}
	var stranded v1.Condition
	s.StrandedReplicas, stranded = r.stranded()
	stalled, banned := r.stalled(), r.exitsBanned()
	s.BanningSite = r.Bans.Site
	for _, c := range []v1.Condition{
		stalled, r.membersUnverified(), spreadDegraded(s), stranded, r.maxAgeExceeded(stalled), r.exitsReused(s), banned,
	} {
		if c.Reason != "" {
			c.Status = v1.ConditionTrue
			s.Conditions = append(s.Conditions, c)
		}
	}
	return s
}

// updated reports whether a member reflects every requested change.
func (r *round) updated(m *Member) bool {
	return m.live() && r.entryOf(m) != nil && m.Retire != CauseRotate
}

func (r *round) spreadStatus(e *entry) v1.SpreadStatus {
	s := v1.SpreadStatus{
		Provider: e.Provider, Placement: e.Placement,
		Replicas: r.countOn(e.Key, (*Member).live), ReadyReplicas: r.countOn(e.Key, (*Member).ready),
	}
	if e.failing() && (r.showsFailure(e) || !r.reached(e.RetryAt)) {
		s.Reason = e.Reason
		s.Cause = e.Cause
		s.Message = e.Message
		s.RetryAt = e.RetryAt
	}
	return s
}

func (r *round) available(s v1.PoolStatus) v1.Condition {
	c := v1.Condition{
		Type: v1.ConditionAvailable, Status: v1.ConditionTrue, Reason: v1.ReasonEnoughReady,
		Message: fmt.Sprintf("%d of %d members are ready", s.ReadyReplicas, s.DesiredReplicas),
	}
	held := r.count((*Member).held)
	if held > 0 {
		c.Message += fmt.Sprintf(", and %d held", held)
	}
	noneReady := s.ReadyReplicas == 0 && s.DesiredReplicas > 0
	switch {
	case noneReady || s.ReadyReplicas+held < s.DesiredReplicas-r.unavailable:
		c.Status = v1.ConditionFalse
		c.Reason = v1.ReasonTooFewReady
	case r.blind():
		c.Status = v1.ConditionUnknown
		c.Reason = v1.ReasonNoneVerified
		c.Message += ", but the probes verify none"
	}
	return c
}

// applied reports whether a member is updated and also has the wanted labels and settings.
func (r *round) applied(m *Member) bool {
	return r.updated(m) && m.Settings == r.entryOf(m).want.Settings
}

// rotating counts the members that are being replaced although no change was requested.
func (r *round) rotating() int {
	return r.count(func(m *Member) bool { return r.isOutdated(m) && r.updated(m) })
}

// trackChange notes a rollout, and ends a change that is complete.
func (r *round) trackChange() {
	pending := func(m *Member) bool {
		awaitsReplacement := r.isOutdated(m) && !r.updated(m)
		awaitsApply := r.updated(m) && !r.applied(m)
		return awaitsReplacement || awaitsApply
	}
	enough := r.target.Replicas - r.count((*Member).held)
	if r.rotating() > 0 { // constant rotation may never leave every member ready
		enough -= r.unavailable
	}
	switch {
	case r.count(pending) > 0:
		r.Change = v1.ReasonRollingOut
	case r.count(r.countsAsReady) >= enough:
		r.Change = ""
	}
}

func (r *round) progressing() v1.Condition {
	c := v1.Condition{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: r.Change}
	switch {
	case r.Change != "":
		done := r.count(func(m *Member) bool { return r.countsAsReady(m) && r.applied(m) })
		c.Message = fmt.Sprintf("%d of %d members are updated and ready", done, r.target.Replicas)
	case r.rotating() > 0 || r.shortfall() > 0 || r.count((*Member).starting) > 0:
		c.Reason = v1.ReasonRotating
		c.Message = "members are being replaced"
	default:
		c.Status = v1.ConditionFalse
		c.Reason = v1.ReasonComplete
	}
	if waiting := r.count((*Member).awaitsResponses); waiting > 0 && c.Status == v1.ConditionTrue {
		c.Message += "; responses still flow through " + memberCount(waiting) + " that the pool has retired"
	}
	return c
}

// stranded counts the stranded members, and names the places of those that matter most: instances
// that cannot be deleted may still be billed.
func (r *round) stranded() (int, v1.Condition) {
	c := v1.Condition{Type: v1.ConditionMembersStranded}
	stuck := r.filter(func(m *Member) bool { return m.undeletable() && m.mayHaveInstance() })
	down := r.filter(func(m *Member) bool { return m.live() && m.Stranded })
	switch {
	case len(stuck) > 0:
		c.Reason = v1.ReasonDeletesFailing
		c.Message = fmt.Sprintf(
			"%s on %s cannot be deleted, such as %s (%s); deletes are retried",
			memberCount(len(stuck)), r.providersOf(stuck), stuck[0].Name, stuck[0].deleteProblem())
	case len(down) > 0:
		c.Reason = v1.ReasonEntryDown
		c.Message = fmt.Sprintf(
			"%s on %s went down, such as %s; each stays until it recovers or is replaced",
			memberCount(len(down)), r.providersOf(down), down[0].Name)
	}
	return len(stuck) + len(down), c
}

func memberCount(members int) string {
	if members == 1 {
		return "1 member"
	}
	return fmt.Sprintf("%d members", members)
}

func (r *round) providersOf(members []*Member) string {
	var names []string
	for _, m := range members {
		name := "a former entry of the spread"
		if e := r.placeOf(m); e != nil {
			name = e.Provider
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}

func spreadDegraded(s v1.PoolStatus) v1.Condition {
	c := v1.Condition{Type: v1.ConditionSpreadDegraded}
	for _, e := range s.Spread {
		if e.Reason != "" && len(s.Spread) > 1 {
			c.Reason = e.Reason
			c.Message = "members fail on " + e.Provider + ": " + e.Message
			break
		}
	}
	return c
}

func (r *round) exitsReused(s v1.PoolStatus) v1.Condition {
	c := v1.Condition{Type: v1.ConditionExitsReused}
	switch reused := r.filter(func(m *Member) bool { return m.live() && m.ExitReused }); {
	case len(reused) > 0:
		c.Reason = v1.ReasonRetriesExhausted
		c.Message = fmt.Sprintf(
			"after %d retries the provider still assigns exit IPs that are banned or were just released, such as %s of %s",
			maxExitRetries, reused[0].Exit, reused[0].Name)
	case s.DistinctExitIPs < s.ReadyReplicas:
		c.Reason = v1.ReasonSharedExit
		c.Message = fmt.Sprintf(
			"members share exit IPs (%d for %d ready members), so replacing one does not change its address",
			s.DistinctExitIPs, s.ReadyReplicas)
	}
	return c
}
