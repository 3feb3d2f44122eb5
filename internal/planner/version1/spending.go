package version1

import (
	"slices"
	"time"
)

const (
	// The default create limit allows spareTurnovers replacements of the whole Pool an hour, beyond
	// those that its rotation and idle settings need.
	spareTurnovers = 5
	minCreateLimit = 20
)

// expiry is when the last of the creates is an hour old.
func expiry(s Spending) time.Time { return time.Unix((s.Minute+1)*60, 0).Add(time.Hour) }

func (r *round) recentSpending() []Spending {
	r.Spent = slices.DeleteFunc(r.Spent, func(s Spending) bool { return !r.now.Before(expiry(s)) })
	return r.Spent
}

// createLimit returns the limit per hour. The default follows the largest recent size, so that
// scaling down does not leave a Pool over its limit.
func (r *round) createLimit() int {
	spec := r.target.Spec
	if spec.MaxCreatesPerHour > 0 {
		return spec.MaxCreatesPerHour
	}
	size := spec.Size()
	for _, s := range r.recentSpending() {
		size = max(size, s.Replicas)
	}
	limit := max(minCreateLimit, spareTurnovers*size)
	for _, period := range []time.Duration{r.target.maxAge(), spec.Idle.After.Or(0)} {
		if period > 0 {
			limit += int((time.Duration(size)*time.Hour + period - 1) / period)
		}
	}
	return limit
}

func (r *round) createsLeft() int {
	left := r.createLimit()
	for _, s := range r.recentSpending() {
		left -= s.Creates
	}
	if left <= 0 {
		r.wakeAt(expiry(r.Spent[0]))
	}
	return max(0, left)
}

func (r *round) spend(creates int) {
	if creates == 0 {
		return
	}
	if minute := r.now.Unix() / 60; len(r.Spent) == 0 || r.Spent[len(r.Spent)-1].Minute < minute {
		r.Spent = append(r.Spent, Spending{Minute: minute})
	}
	last := &r.Spent[len(r.Spent)-1]
	last.Creates, last.Replicas = last.Creates+creates, max(last.Replicas, r.target.Spec.Size())
}
