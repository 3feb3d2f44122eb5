package version1

import (
	"cmp"
	"slices"
	"time"
)

// markExpired retires the members that are due for their age.
//
// Members that were created together would expire together, so rotations are spaced by
// maxAge/replicas. Each starts as late as that spacing allows, and no later than at maxAge.
func (r *round) markExpired() {
	maxAge := r.target.maxAge()
	if maxAge == 0 || r.target.Replicas == 0 {
		return
	}
	members := r.filter(func(m *Member) bool { return r.current(m) && m.State != Held })
	slices.SortStableFunc(members, func(a, b *Member) int { return cmp.Compare(a.Created, b.Created) })
	spacing := maxAge / time.Duration(max(r.target.Replicas, len(members)))
	var successor time.Time // when the next younger member is due
	for _, m := range slices.Backward(members) {
		due := time.Unix(m.Created, 0).Add(maxAge)
		if latest := successor.Add(-spacing); !successor.IsZero() && latest.Before(due) {
			due = latest
		}
		successor = due
		switch {
		case due.After(r.now):
			r.plan.Status.NextRotationAt = due.UTC()
			r.wakeAt(due)
		case m.State == Ready || m.State == Unhealthy: // let a slow member finish starting
			m.Retire = CauseAge
		}
	}
}
