package planner

import (
	"cmp"
	"slices"
)

// room is what the surge leaves for new members.
//
// Members count against replicas plus surge until they are gone, so that the limit bounds the
// instances that exist. Those stranded on a dead entry would thereby keep the Pool from filling up
// elsewhere for as long as the outage lasts, so they count on their own entry only. There they still
// stop a backend that loses its answers from collecting instances without limit.
type room struct {
	// free is the room on an entry that has no stranded members.
	free int
	// canaries is the same for members of an unproven template, which get one step of a rollout,
	// also while the Pool is growing. Those on a failing entry count only there.
	canaries int
	// probesPass is true if some member responds. Until then the fault may be ours, such as the
	// workers' network, so members that are down take room everywhere and only one surge is tried.
	probesPass bool
}

// on returns how many members an entry may gain.
func (r room) on(e *entry) int {
	canaries := r.canaries
	switch {
	case e.failing():
		canaries -= e.canaries
	case e.canaries == 0 && !e.Standby:
		// A canary on another entry may take until deadlines.firstHealthy to fail.
		canaries = max(canaries, 1)
	}
	return min(r.free-e.stranded, canaries)
}

// getsRoom reports whether an entry can have room in a full Pool, once the replacements under way
// are over. It cannot if its stranded members use up the surge.
func (r *round) getsRoom(e *entry) bool { return e.stranded < max(r.surge, 1) }

// countEntries derives the room and each entry's counts from the members.
func (r *round) countEntries() {
	r.room = room{free: r.target.Replicas + r.surge, canaries: maxMembers, probesPass: r.count((*Member).responds) > 0}
	// A first ready member lifts the limit, so that minReady does not slow a Pool that is filling up.
	isUntested := !r.proven && r.count(func(m *Member) bool { return m.ready() && r.entryOf(m) != nil }) == 0
	// A new Pool has no earlier template to keep room for, and a test would double the wait for its members.
	isNew := r.Proven == "" && r.count((*Member).served) == 0
	if isUntested && !isNew {
		r.room.canaries = cmp.Or(r.surge, r.unavailable)
	}
	for _, e := range slices.Concat(r.entries, r.fallbacks) {
		*e = entry{SpreadEntry: e.SpreadEntry, EntryState: e.EntryState, want: e.want, index: e.index, fallback: e.fallback}
		e.works = !e.failing() && r.countOn(e.Key, (*Member).ready) > 0
	}
	r.fillsElsewhere = 0
	for i := range r.Members {
		r.tally(&r.Members[i])
	}
}

// tally adds a member to the counts.
func (r *round) tally(m *Member) {
	e := r.placeOf(m)
	entryIsDead := r.room.probesPass && (e == nil || !e.works)
	onDeadEntry := m.Stranded && entryIsDead
	stranded := m.undeletable() || onDeadEntry
	if !stranded {
		r.room.free--
	}
	// A canary that is lost or held tests nothing, and the Pool may not delete it to try another.
	if !stranded && r.entryOf(m) != nil && !m.Lost && !m.held() {
		r.tallyCanary(e)
	}
	if e == nil && r.fillsUsefully(m) {
		r.fillsElsewhere++
	}
	for _, at := range r.entriesAt(m) {
		r.tallyOn(at, m, stranded)
	}
	if stranded && m.mayHaveInstance() {
		for _, twin := range r.twinsOf(m) {
			twin.stranded++
		}
	}
}

func (r *round) tallyCanary(e *entry) {
	e.canaries++
	if !e.failing() {
		r.room.canaries--
	}
}

func (r *round) tallyOn(e *entry, m *Member, stranded bool) {
	switch {
	case e.fallback:
		e.trying = e.trying || r.triesFallback(m)
	case r.current(m):
		e.current++
		e.trying = e.trying || m.Trial
	}
	if r.fillsUsefully(m) {
		e.fills++
	}
	if stranded && m.mayHaveInstance() {
		e.stranded++
	}
	if m.undeletable() {
		e.undeletable++
	}
	e.vacant = e.vacant || m.Vacant
}
