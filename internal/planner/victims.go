package planner

import (
	"cmp"
	"slices"
)

// victimGroup holds the candidates for deletion on one entry, best first.
type victimGroup struct {
	entry      *entry // nil if the spread no longer has it
	size       int    // live members, including those that are not candidates
	candidates []*Member
}

func (g *victimGroup) load() load {
	if g.entry == nil {
		return load{tierOverloaded, maxMembers + g.size, 1}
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
