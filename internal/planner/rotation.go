package planner

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxRotationDelay is how long a replacement may take, beyond rollout.minReady, before the Pool
// reports that it cannot keep its maxAge. A shorter maxAge is its own limit.
const maxRotationDelay = 10 * time.Minute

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
		case m.established(): // let a slow member finish starting
			m.Retire = CauseAge
		}
	}
}

// maxAgeExceeded returns a condition without a reason unless ready members are well past maxAge.
func (r *round) maxAgeExceeded(stalled v1.Condition) v1.Condition {
	c := v1.Condition{Type: v1.ConditionMaxAgeExceeded}
	maxAge := r.target.maxAge()
	if maxAge == 0 {
		return c
	}
	limit := maxAge + min(maxAge, maxRotationDelay) + r.target.minReady()
	olderThan := func(age time.Duration) []*Member {
		return r.filter(func(m *Member) bool { return m.ready() && r.reached(time.Unix(m.Created, 0).Add(age)) })
	}
	late := olderThan(limit)
	if len(late) == 0 {
		return c
	}

	c.Reason = v1.ReasonRotationBehind
	cause := "replacements take too long; raise spec.rollout.maxSurge or maxAge"
	switch {
	case stalled.Reason != "":
		cause = "the pool is stalled (" + stalled.Reason + ")"
	// One extended drain is no fault, but a series of them can keep a Pool behind for good.
	case r.count((*Member).awaitsResponses) > 0 && len(olderThan(limit+v1.MaxExtendedDrain)) == 0:
		c.Reason = v1.ReasonWaitingForResponses
		cause = "a retired member keeps its place while a response flows through it"
	}
	c.Message = fmt.Sprintf("a maxAge of %s is exceeded by %s, such as %s; %s",
		r.target.Spec.Rotation.MaxAge, memberCount(len(late)), late[0].Name, cause)
	return c
}
