package planner

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// After its members fail, an entry waits between these bounds, doubling each time.
	minEntryBackoff = time.Minute
	maxEntryBackoff = time.Hour
	// shortLife is the age, beyond rollout.minReady, below which a member has died young.
	shortLife = 20 * time.Minute
)

func (e *entry) failing() bool { return e.Failures > 0 }

func (e *entry) unstable() bool { return e.Reason == v1.ReasonMembersUnstable }

// isRecoveredBy reports whether m, which is now Ready, ends the entry's failure. A first probe
// says nothing about an unstable entry, whose members all pass theirs.
func (e *entry) isRecoveredBy(m *Member) bool {
	cameBack := m.Lost && m.established()
	passedFirstProbe := m.Trial || m.Failed
	provesEntry := passedFirstProbe && !e.unstable()
	return cameBack || provesEntry
}

// endWait lets a failing entry have its next trial now.
func (e *entry) endWait(now time.Time) {
	if e.RetryAt.After(now) {
		e.RetryAt = now
	}
}

// recordFailure starts or extends an entry's backoff. Members that were created together count as
// one attempt.
func (r *round) recordFailure(e *entry, m *Member, reason, message string) {
	if !e.failing() || m.Trial {
		e.Failures++
		e.RetryAt = r.now.Add(min(minEntryBackoff<<min(e.Failures-1, 10), maxEntryBackoff))
	}
	if message != "" || e.Reason == "" {
		e.Reason = reason
		e.Cause = m.Cause
		e.Message = m.Name + ": " + message
	}
	m.Trial = false
}

// reviewFailures ends the waits when the Pool wakes or grows, and forgets a failure that nothing has
// confirmed for a long time.
func (r *round) reviewFailures() {
	r.growth = r.target.Replicas - r.Wanted
	r.Wanted = r.target.Replicas
	for _, e := range slices.Concat(r.entries, r.fallbacks) {
		if e.failing() && !r.showsFailure(e) && r.reached(e.RetryAt.Add(maxEntryBackoff)) {
			e.clearFailures()
		}
		if r.growth > 0 {
			e.endWait(r.now)
		}
	}
}

// showsFailure reports whether some member of a failing entry still has, or tests, the fault.
func (r *round) showsFailure(e *entry) bool {
	return r.countOn(e.Key, func(m *Member) bool {
		onTrial := m.live() && m.Trial
		return m.undeletable() || m.Failed || m.Lost || onTrial
	}) > 0
}

func (r *round) matureAt(m *Member) time.Time {
	return time.Unix(m.Created, 0).Add(r.target.minReady() + shortLife)
}

// checkShortLived fails the entry of a member that has just been lost, if it is the second
// generation to die young. A template whose proxy crashes after its first probe would otherwise be
// replaced with itself for ever, while the Pool reported progress. One generation is not enough,
// because an outage may strike a new Pool.
func (r *round) checkShortLived(m *Member) {
	e := r.sourceOf(m)
	if e == nil || m.State != Unhealthy || !time.Unix(m.DownAt, 0).Before(r.matureAt(m)) {
		return
	}
	switch {
	case !m.Trial && time.Duration(m.Created-e.ShortLivedAt)*time.Second >= shortLife:
		e.ShortLivedAt = r.now.Unix() // a first generation
	case m.Trial || r.successorsAreDown(e, m):
		lived := time.Duration(m.DownAt-m.Created) * time.Second
		r.recordFailure(e, m, v1.ReasonMembersUnstable, fmt.Sprintf("became ready, but failed %s after its creation", lived))
	}
}

// successorsAreDown reports whether m was created after the entry's first generation was lost, and
// at least half of such members are down. In a large Pool two unrelated members often die young.
func (r *round) successorsAreDown(e *entry, m *Member) bool {
	isSuccessor := func(m *Member) bool { return m.live() && m.Created >= e.ShortLivedAt }
	down := r.countOn(e.Key, func(m *Member) bool { return isSuccessor(m) && m.down() })
	return isSuccessor(m) && 2*down >= r.countOn(e.Key, isSuccessor)
}

// checkOutages strands the lost members of each entry that is mostly down, and fails the entry. The
// Pool thus turns to its other entries at once, rather than wait for new members to fail here.
func (r *round) checkOutages() {
	var checked []string
	for _, m := range r.filter(func(m *Member) bool { return r.isLost(m) && !m.Stranded }) {
		if slices.Contains(checked, m.Entry) {
			continue
		}
		checked = append(checked, m.Entry)
		down, served := r.countOn(m.Entry, (*Member).down), r.countOn(m.Entry, func(m *Member) bool {
			return m.live() && m.served()
		})
		// As with the breaker, one member proves little. Acting on it must not wake a standby entry.
		if 2*down > served && (down > 1 || r.hasOtherPrimary(m.Entry)) {
			r.strand(m, fmt.Sprintf("%d of %s went down", down, memberCount(served)))
		}
	}
}

// hasOtherPrimary reports whether another entry that is not a standby has a ready member.
func (r *round) hasOtherPrimary(key string) bool {
	return r.count(func(m *Member) bool {
		e := r.placeOf(m)
		return m.ready() && e != nil && e.Key != key && !e.Standby
	}) > 0
}

// strand marks every lost member on the same entry as lost, and fails that entry unless a newer
// member is ready on it.
func (r *round) strand(lost *Member, message string) {
	for _, m := range r.filter(func(m *Member) bool { return m.Entry == lost.Entry && r.isLost(m) }) {
		m.Stranded = true
	}
	worksAgain := r.countOn(lost.Entry, func(m *Member) bool { return m.ready() && m.Created >= lost.DownAt }) > 0
	for _, e := range r.entriesAt(lost) {
		if !e.failing() && !worksAgain {
			e.Failures = 1
			e.Reason = v1.ReasonMembersUnhealthy
			e.Message = message
			e.RetryAt = r.now
		}
	}
}
