package version1

import (
	"cmp"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// rebalanceInterval is the minimum time between two moves of a member to another entry.
const rebalanceInterval = time.Minute

// Members are shared out by the Sainte-Laguë method: the next one goes to the entry with the
// lowest (n + ½) / weight, and the entry with the highest (n - ½) / weight gives one up.

// load is the fraction halves/weight. Integers keep comparisons the same on every CPU.
type load struct{ halves, weight int }

func (a load) compare(b load) int { return cmp.Compare(a.halves*b.weight, b.halves*a.weight) }

// loadAdding is the load at which e gains a member.
func (e *entry) loadAdding() load { return load{2*e.current + 1, e.Weight} }

// loadRemoving is the load at which an entry with n members gives one up. Above its max it is
// higher than that of any entry within its own.
func (e *entry) loadRemoving(n int) load {
	if e.Max > 0 && n > e.Max {
		return load{overloaded + n - e.Max, 1}
	}
	return load{2*n - 1, e.Weight}
}

// overloaded exceeds the halves of any count of members.
const overloaded = 4 * maxMembers

// countEntries sets each entry's current members and its room for more.
func (r *round) countEntries() {
	blocked := make([]bool, len(r.entries))
	for _, e := range r.entries {
		e.current = 0
	}
	for j := range r.Members {
		m := &r.Members[j]
		i, known := r.entryIndex[m.Entry]
		if known && r.current(m) {
			r.entries[i].current++
		}
		if known && (m.Vacant || m.Trial && m.starting() && r.current(m)) {
			blocked[i] = true
		}
	}
	for i, e := range r.entries {
		e.open = r.opening(e, blocked[i])
		e.room = max(0, min(e.open, cmp.Or(e.Max, v1.MaxReplicas)-e.current))
	}
}

// opening gives a failing entry one trial member at a time, after its backoff. It gets none while
// it is blocked by another trial or by members that cannot be deleted.
func (r *round) opening(e *entry, blocked bool) int {
	switch {
	case e.Failures == 0:
		return v1.MaxReplicas
	case blocked || r.now.Before(e.RetryAt):
		r.wakeAt(e.RetryAt)
		return 0
	default:
		return 1
	}
}

// place returns the index of the entry for the next member, or -1 if none has room.
func (r *round) place() int {
	best := -1
	for i, e := range r.entries {
		if e.room > 0 && (best < 0 || e.loadAdding().compare(r.entries[best].loadAdding()) < 0) {
			best = i
		}
	}
	return best
}

// entryRoom returns how many members the entries may gain now.
func (r *round) entryRoom() (n int) {
	for _, e := range r.entries {
		n += e.room
	}
	return n
}

// rebalance moves one member at a time from an entry with more than its share, as after a
// failover or an edit of the weights.
func (r *round) rebalance() {
	r.cancelMove()
	unsettled := func(m *Member) bool { return r.isOutdated(m) || m.starting() || m.failed() }
	to := r.place()
	if to < 0 || r.shortfall() != 0 || r.count(unsettled) > 0 {
		return
	}
	for _, m := range r.victims(r.filter((*Member).ready), 1) {
		from := r.entryOf(m)
		if from.loadRemoving(from.current).compare(r.entries[to].loadAdding()) <= 0 {
			return
		}
		if next := r.MovedAt.Add(rebalanceInterval); r.now.Before(next) {
			r.wakeAt(next)
			return
		}
		m.Retire, r.MovedAt = CauseRebalance, r.now
		r.countEntries()
	}
}

// cancelMove keeps a member whose replacement would land on its own entry, because the
// destination has failed.
func (r *round) cancelMove() {
	for _, m := range r.filter(func(m *Member) bool { return r.outdated(m) == CauseRebalance }) {
		to := r.place()
		if r.count(r.isFailed) > 0 || r.shortfall() > 0 && (to < 0 || r.entries[to].Key == m.Entry) {
			m.Retire = ""
			r.countEntries()
		}
	}
}
