package version1

import (
	"cmp"
	"slices"
)

// removeSurplus deletes current members beyond the replicas: unready ones first, and then ready
// ones in the order of victims.
func (r *round) removeSurplus() {
	for _, match := range []func(*Member) bool{
		(*Member).failed,
		func(m *Member) bool { return m.State != Ready && m.State != Held },
		isHeld,
		(*Member).ready,
	} {
		if surplus := -r.shortfall(); surplus > 0 {
			candidates := r.filter(func(m *Member) bool { return r.current(m) && match(m) })
			r.remove(r.victims(candidates, surplus), CauseScaledDown)
		}
	}
}

// removeFailed deletes failed members as far as others can be created in their place. The rest
// stay, because each keeps retrying on its own and shows its error.
func (r *round) removeFailed() {
	if spare := r.creatable() - max(0, r.shortfall()); spare > 0 {
		r.remove(r.victims(r.filter(r.isFailed), spare), CauseFailed)
	}
	for _, e := range r.entries { // an entry at its max has room only once a failed member has left
		if e.open > 0 && e.room == 0 && r.shortfall() <= 0 && r.affordable() > 0 {
			failed := r.filter(func(m *Member) bool { return r.isFailed(m) && m.Entry == e.Key })
			r.remove(r.victims(failed, 1), CauseFailed)
		}
	}
}

// removeOutdated deletes the outdated members that are not ready, and as many ready ones as the
// budget allows.
func (r *round) removeOutdated() {
	r.remove(r.filter(func(m *Member) bool { return r.isOutdated(m) && m.State != Ready }), "")
	floor := r.target.Replicas - r.count(isHeld) - r.allowance()
	r.remove(r.victims(r.filter(r.isOutdated), r.count((*Member).ready)-floor), "")
}

// allowance returns how much of maxUnavailable may be used now. A ready member goes ahead of its
// replacement only if that can be expected to work.
func (r *round) allowance() int {
	if r.surge > 0 && !r.proven {
		return 0
	}
	coming := r.count(func(m *Member) bool { return m.starting() && r.current(m) })
	return min(r.unavailable, coming+min(max(0, r.shortfall()), r.creatable()))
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
		m.Retire, m.Leaving = c, true
	}
	for _, c := range causes {
		r.addEvent("DeletingMembers", names[c], string(c))
	}
	r.countEntries()
}

// victimGroup holds the candidates for deletion on one entry, best first.
type victimGroup struct {
	entry      *entry // nil if the spread no longer has it
	size       int    // live members, including those that are not candidates
	candidates []*Member
}

func (g *victimGroup) load() load {
	if g.entry == nil {
		return load{overloaded + g.size, 1}
	}
	return g.entry.loadRemoving(g.size)
}

// victims picks up to n candidates. It takes from the entry that is furthest above its share,
// and there a banned member before the oldest.
func (r *round) victims(candidates []*Member, n int) (picked []*Member) {
	if n <= 0 || len(candidates) == 0 {
		return nil
	}
	groups := r.groupByEntry(candidates)
	for len(picked) < n && len(groups) > 0 {
		g := slices.MaxFunc(groups, func(a, b *victimGroup) int {
			return cmp.Or(a.load().compare(b.load()), r.compareVictims(b.candidates[0], a.candidates[0]))
		})
		picked, g.candidates, g.size = append(picked, g.candidates[0]), g.candidates[1:], g.size-1
		groups = slices.DeleteFunc(groups, func(g *victimGroup) bool { return len(g.candidates) == 0 })
	}
	return picked
}

// groupByEntry sizes each group by the members of the candidates' own kind, so that current
// members keep their spread whatever outdated ones remain.
func (r *round) groupByEntry(candidates []*Member) (groups []*victimGroup) {
	counts := (*Member).live
	if r.current(candidates[0]) {
		counts = r.current
	}
	slices.SortStableFunc(candidates, r.compareVictims)
	byKey := map[string]*victimGroup{}
	for _, m := range candidates {
		if byKey[m.Entry] == nil {
			byKey[m.Entry] = &victimGroup{}
			groups = append(groups, byKey[m.Entry])
		}
		g := byKey[m.Entry]
		g.candidates = append(g.candidates, m)
		if i, known := r.entryIndex[m.Entry]; known {
			g.entry = r.entries[i]
		}
	}
	for _, m := range r.filter(counts) {
		if g := byKey[m.Entry]; g != nil {
			g.size++
		}
	}
	return groups
}

func (r *round) compareVictims(a, b *Member) int {
	rank := func(m *Member) int {
		if m.Retiring || r.banned[m.Name] {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Created, b.Created))
}
