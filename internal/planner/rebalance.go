package planner

import "time"

// rebalanceInterval is the minimum time between two moves of a member to another entry.
const rebalanceInterval = time.Minute

// rebalance moves one member at a time from a standby entry, or from one with more than its share,
// as after a failover or an edit of the weights.
func (r *round) rebalance() {
	r.cancelMove()
	unsettled := func(m *Member) bool {
		unproven := m.live() && !m.established() && !m.held()
		return r.isOutdated(m) || unproven
	}
	to := r.destination()
	if to == nil || r.shortfall() != 0 || r.count(unsettled) > 0 {
		return
	}
	for _, m := range r.victims(r.filter((*Member).ready), 1) {
		from := r.entryOf(m)
		unbalanced := from.loadRemoving(from.current).compare(to.loadAdding()) > 0
		if unbalanced && r.reached(r.MovedAt.Add(rebalanceInterval)) {
			m.Retire = CauseRebalance
			r.MovedAt = r.now
			r.MoveTo = to.Key
			r.countEntries()
		}
	}
}

// destination returns the entry that a moved member would go to once there is room, or nil.
func (r *round) destination() *entry { return r.place(false, r.getsRoom) }

// cancelMove keeps a member whose replacement has failed, or would land on its own entry.
func (r *round) cancelMove() {
	for _, m := range r.filter(func(m *Member) bool { return r.outdated(m) == CauseRebalance }) {
		to := r.destination()
		pointless := to == nil || to.Key == m.Entry || r.count((*Member).failed) > 0
		if pointless && r.shortfall() > 0 {
			m.Retire = ""
			r.MoveTo = ""
			r.countEntries()
		}
	}
}
