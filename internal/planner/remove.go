package planner

import (
	"cmp"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The rule of this file is that a member which has served is never traded for nothing. One failed
// probe does not make it worthless: the fault may pass, or be ours, while its replacement may be
// impossible to create. Outside a scale-down it leaves in one of two ways:
//
//   - it has been replaced, so that at least the replicas remain without it, or
//   - it goes ahead of a replacement that can be expected to work, and at least the replicas minus
//     maxUnavailable remain.

// removeSurplus deletes current members beyond the replicas, the least useful first. There is a
// surplus after a scale-down, and when a member recovers while its replacement is starting.
func (r *round) removeSurplus() {
	cause := CauseSurplus
	if r.growth < 0 {
		cause = CauseScaledDown
	}
	for _, match := range []func(*Member) bool{
		func(m *Member) bool { return !m.served() && !m.held() },
		func(m *Member) bool { return !m.ready() && !m.held() },
		(*Member).held,
		func(m *Member) bool { return !m.established() },
		(*Member).ready,
	} {
		if surplus := -r.shortfall(); surplus > 0 {
			candidates := r.filter(func(m *Member) bool { return r.current(m) && match(m) })
			r.remove(r.victims(candidates, surplus), cause)
		}
	}
}

// removeReplaced deletes the outdated and failed members whose place is taken, and the ready ones
// that the budget lets go ahead. The other failed ones of the wanted template stay, because each keeps
// retrying on its own and shows its error.
func (r *round) removeReplaced() {
	r.remove(r.filter(func(m *Member) bool { return m.Repair && m.failed() }), CauseFailed)
	r.remove(r.filter(func(m *Member) bool { return r.isOutdated(m) && !m.served() && !r.repairing(m) }), "")
	failed := r.filter((*Member).failed)
	r.remove(r.victims(failed, len(failed)-r.shortfall()), CauseFailed)
	r.removeDown(r.outdatedAndDown(), r.target.Replicas)
	r.removeReady()
}

// outdatedAndDown returns the outdated members that are out of service, those down longest first.
func (r *round) outdatedAndDown() []*Member {
	members := r.filter(func(m *Member) bool { return r.isOutdated(m) && m.served() && !m.ready() })
	slices.SortStableFunc(members, func(a, b *Member) int {
		return cmp.Compare(cmp.Or(a.DownAt, r.now.Unix()), cmp.Or(b.DownAt, r.now.Unix()))
	})
	return members
}

// removeDown deletes candidates, which are outdated and down, as long as keep members remain that
// are ready, held, or outdated and down. Current members that are down are not counted, because they
// cannot serve as replacements.
//
// While no member responds, the probes themselves may be at fault. It then deletes only
// members that are lost, or that a scale-down has left beyond the surge.
func (r *round) removeDown(candidates []*Member, keep int) {
	remaining := r.count((*Member).ready) + r.count((*Member).held) + len(r.outdatedAndDown())
	var picked []*Member
	for _, m := range candidates {
		beyondSurge := remaining > r.target.Replicas+r.surge
		if remaining > keep && (m.Lost || r.room.probesPass || beyondSurge) {
			picked, remaining = append(picked, m), remaining-1
		}
	}
	r.remove(picked, "")
}

// countsAsReady reports whether a member is ready and is not waiting for rollout.minReady. That wait
// applies only to replacements, so an outdated member counts at once.
func (r *round) countsAsReady(m *Member) bool {
	return m.ready() && (m.established() || r.isOutdated(m))
}

// removeReady deletes as many ready, outdated members as the budget allows: unfit ones first, because
// a replacement may exist only for them, and established ones last.
// Holds use up the budget, but those beyond it do not stop one member from replacing another.
func (r *round) removeReady() {
	held := r.count((*Member).held)
	floor := r.target.Replicas - max(held, min(r.unavailable, held+r.expectedReplacements()))
	for _, match := range []func(*Member) bool{
		(*Member).unfit,
		func(m *Member) bool { return !m.established() },
		(*Member).established,
	} {
		candidates := r.filter(func(m *Member) bool { return m.ready() && r.isOutdated(m) && match(m) })
		r.remove(r.victims(candidates, r.count(r.countsAsReady)-floor), "")
	}
}

// expectedReplacements returns how many replacements can be expected to work: those under way and those that
// can be created, on entries without failures. With a surge, a new template can be tested without
// deleting a member, so it returns 0 until a member of that template has worked.
func (r *round) expectedReplacements() int {
	untested := r.surge > 0 && !r.proven
	if untested || r.blind() || r.listingDown || r.target.SecretError != "" {
		return 0
	}
	underWay := r.count(func(m *Member) bool {
		return r.current(m) && !m.established() && (m.starting() || m.verified()) && !r.entryOf(m).failing()
	})
	return underWay + min(max(0, r.shortfall()), r.affordable(), r.openings(dependable))
}

// makeRoom deletes members that do not serve and that keep wanted ones from being created.
func (r *round) makeRoom() {
	wanted := min(r.shortfall(), r.affordable())
	if wanted <= 0 || r.plan.More { // with More, the batch limit has stopped the creates
		return
	}
	if r.count((*Member).departing) == 0 && r.openings(dependable) == 0 {
		r.removeAhead(r.holdsNeededQuota, wanted)
	}
	// blocked counts the creates on matching entries for which no delete under way makes room.
	blocked := func(match func(*entry) bool) int {
		return min(wanted, r.openings(match)) - r.count((*Member).departing)
	}
	r.remove(r.victims(r.filter((*Member).failed), blocked(func(*entry) bool { return true })), CauseFailed)
	if r.surge == 0 { // there is no other way to try a replacement
		r.removeAhead((*Member).live, blocked(func(e *entry) bool { return e.undeletable == 0 }))
	}
}

// holdsNeededQuota reports whether a lost member's instance takes the quota that its replacement lacks.
func (r *round) holdsNeededQuota(m *Member) bool {
	e := r.placeOf(m)
	if e == nil {
		return false
	}
	reason := cmp.Or(e.Cause, e.Reason)
	lacksRoom := reason == v1.ReasonQuotaExceeded || reason == v1.ReasonMaxInstancesReached
	return m.Lost && m.State == Unhealthy && lacksRoom
}

// removeAhead deletes up to n matching members that are outdated and down, within maxUnavailable.
func (r *round) removeAhead(match func(*Member) bool, n int) {
	candidates := slices.DeleteFunc(r.outdatedAndDown(), func(m *Member) bool { return !match(m) })
	r.removeDown(candidates[:max(0, min(n, len(candidates)))], r.target.Replicas-r.unavailable)
}

// remove marks members as leaving. An empty cause stands for the one that outdated each.
func (r *round) remove(members []*Member, cause Cause) {
	if len(members) == 0 {
		return
	}
	var causes []Cause
	names := map[Cause][]string{}
	for _, m := range members {
		c := cmp.Or(cause, r.outdated(m))
		if names[c] == nil {
			causes = append(causes, c)
		}
		names[c] = append(names[c], m.Name)
		m.Retire = c
		m.Leaving = true
		m.ToldAt = r.now.Unix()
		r.wakeAt(r.now.Add(maxDeleteDelay))
	}
	for _, c := range causes {
		r.addEvent("DeletingMembers", names[c], string(c))
	}
	r.countEntries()
}
