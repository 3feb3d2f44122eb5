// Package fairshare divides a bounded capacity among owners by max-min fairness.
// It is deterministic, so workflows may use it.
package fairshare

import (
	"cmp"
	"slices"
)

// Split returns the items that fit within limit and those that do not. Items must be
// ordered with the most valuable first. The owner that uses the most loses its last items
// first, so an owner within an equal share loses none. The owners take turns in keep.
func Split[T any](items []T, limit int, charge func(T) (owner string, cost int)) (keep, drop []T) {
	type ranked struct{ index, cost, usage int }
	ranks := make([]ranked, len(items))
	usage := map[string]int{}
	for i, item := range items {
		owner, cost := charge(item)
		usage[owner] += cost
		ranks[i] = ranked{i, cost, usage[owner]}
	}
	slices.SortFunc(ranks, func(a, b ranked) int { return cmp.Or(a.usage-b.usage, a.index-b.index) })
	ordered, fit := make([]T, len(items)), 0
	for i, r := range ranks {
		ordered[i] = items[r.index]
		if limit -= r.cost; limit >= 0 {
			fit++
		}
	}
	return ordered[:fit:fit], ordered[fit:]
}
