package planner

import (
	"cmp"
	"slices"
)

// A rollout may stall for days, and members go on failing meanwhile. The wanted template cannot
// replace them, so the Pool repairs with its fallback: the last spec of which a member was established.
//
// The entries of the fallback have failures and backoffs of their own, because their template works
// where the wanted one does not. Their members are outdated from the start, so the rollout replaces
// them like any others once it continues. They take only empty places and those of unfit members: a
// rotation can wait.
//
// The fallback names its secrets but does not hold their content, which must stay out of the
// workflow's history. If only that content has changed, the fallback is the same as the wanted
// template, and has no entries.

// fallbackEntries returns the entries of the fallback that differ from the wanted ones.
func (r *round) fallbackEntries() []*entry {
	if r.target.Fallback == nil {
		return nil
	}
	// An entry that has just stopped being wanted keeps its failures.
	entries := r.target.Fallback.entries(slices.Concat(r.Entries, r.FallbackEntries))
	return slices.DeleteFunc(entries, func(e *entry) bool {
		e.fallback = true
		i, known := r.entryIndex[e.Key]
		return known && e.want.RunsSameAs(r.entries[i].want)
	})
}

// fallbackAt returns the fallback's entry for a place, or nil.
func (r *round) fallbackAt(key string) *entry {
	if i := slices.IndexFunc(r.fallbacks, func(e *entry) bool { return e.Key == key }); i >= 0 {
		return r.fallbacks[i]
	}
	return nil
}

// sourceOf returns the wanted or fallback entry whose template a member has, or nil. What happens to
// the member says something about that entry only.
func (r *round) sourceOf(m *Member) *entry {
	if e := r.fallbackAt(m.Entry); e != nil && m.RunsSameAs(e.want) {
		return e
	}
	return r.entryOf(m)
}

// entriesAt returns the wanted and the fallback entry of a place, as far as they exist. A fault of
// the place affects both.
func (r *round) entriesAt(m *Member) []*entry {
	entries := []*entry{r.placeOf(m), r.fallbackAt(m.Entry)}
	return slices.DeleteFunc(entries, func(e *entry) bool { return e == nil })
}

// twinsOf returns the entries of the other template that differ from a member's own only in their
// image or machine type. Its stranded members take room there too, or a backend that does not delete
// would collect a surge of instances for each template.
func (r *round) twinsOf(m *Member) []*entry {
	entries := r.entriesAt(m)
	if len(entries) != 1 {
		return nil
	}
	own := entries[0]
	return slices.DeleteFunc(slices.Concat(r.entries, r.fallbacks), func(e *entry) bool {
		sameLocation := e.Placement.Region == own.Placement.Region && e.Placement.Zone == own.Placement.Zone
		return e.fallback == own.fallback || e.Provider != own.Provider || !sameLocation
	})
}

// checkStalledRollout notes that a template has stalled the Pool before it was proven. That holds until
// the template is proven or changed. Otherwise each new trial would hold up the repairs until it has
// failed too.
func (r *round) checkStalledRollout() {
	if r.proven || r.StalledOn != r.template {
		r.StalledOn = ""
	}
	if r.proven || len(r.fallbacks) == 0 {
		return
	}
	failing, _ := r.failingEntries()
	unverified, _ := r.waitingForProbes()
	if failing != "" || unverified != "" {
		r.StalledOn = r.template
	}
}

// fallsBack reports whether repairs use the fallback.
func (r *round) fallsBack() bool {
	stalled := r.StalledOn != "" || r.target.SecretError != ""
	return stalled && len(r.fallbacks) > 0 && r.target.Fallback.SecretError == ""
}

// repairing reports whether a member of the fallback is on its way to an empty place.
func (r *round) repairing(m *Member) bool {
	source := r.sourceOf(m)
	return m.Repair && !m.served() && m.starting() && source != nil && source.fallback
}

// triesFallback reports whether a member tests if a failing entry of the fallback has recovered.
func (r *round) triesFallback(m *Member) bool { return m.Repair && m.Trial && r.fills(m) }

// fallbackRepairs returns how many members of the fallback the Pool lacks and can afford.
func (r *round) fallbackRepairs() int {
	if !r.fallsBack() {
		return 0
	}
	places := r.target.Replicas
	if r.surge == 0 { // a rollout can try its template only in these places
		places -= r.unavailable
	}
	// A new member of the wanted template is expected to fail, so it takes no place.
	lacking := func(fills func(*Member) bool) int {
		return places - r.count(func(m *Member) bool {
			unpromising := r.current(m) && !m.established() && !m.held()
			return fills(m) && !unpromising
		})
	}
	wanted := max(0, lacking(r.fillsUsefully))
	return min(wanted, r.allowance(wanted, max(0, lacking(r.fills))))
}

// fallbackOpening is like opening for an entry of the fallback.
func (r *round) fallbackOpening(e *entry) int {
	n := e.limit() - e.fills
	if e.failing() {
		n = min(n, r.trials(e))
	}
	return max(0, n)
}

// placeRepair returns the fallback's entry for the next repair, or nil if none that fits has an opening.
func (r *round) placeRepair(fits func(*entry) bool) *entry {
	candidates := slices.DeleteFunc(slices.Clone(r.fallbacks), func(e *entry) bool {
		return r.fallbackOpening(e) == 0 || !fits(e)
	})
	if len(candidates) == 0 {
		return nil
	}
	return slices.MinFunc(candidates, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.risk(), b.risk()), a.loadWith(a.fills).compare(b.loadWith(b.fills)))
	})
}

// waitingRepairs returns how many repairs with the fallback lack nothing but room.
func (r *round) waitingRepairs() int {
	openings := 0
	for _, e := range r.fallbacks {
		if r.getsRoom(e) {
			openings += r.fallbackOpening(e)
		}
	}
	return min(r.fallbackRepairs(), openings)
}

// repair records the new members of the fallback.
func (r *round) repair() {
	hasRoom := func(e *entry) bool { return r.room.free > e.stranded }
	names := r.addMembers(r.fallbackRepairs(), func(int) *entry { return r.placeRepair(hasRoom) })
	if len(names) > 0 {
		r.plan.CreateReason = "repair with the last template that worked"
		r.plan.Fallback = true
		r.plan.More = true
	}
	r.addEvent("CreatingMembers", names, "with the last template that worked")
}

// makeRoomForRepairs deletes the failed members and trials of the wanted template that take the room
// of repairs. The first member on an entry without failures stays, because it may end the stall.
func (r *round) makeRoomForRepairs() {
	waiting := r.waitingRepairs()
	if waiting == 0 || r.plan.More {
		return
	}
	blocked := func() int { return waiting - r.count((*Member).departing) }
	r.remove(r.victims(r.filter((*Member).failed), blocked()), CauseFailed)
	trials := r.filter(func(m *Member) bool { return r.current(m) && m.Trial && !m.served() && !m.held() })
	r.remove(r.victims(trials, blocked()), CauseRepair)
	if r.surge == 0 {
		r.removeAhead((*Member).live, blocked())
	}
}

// fallbackHint returns a note for the message of a stalled rollout, and otherwise "".
func (r *round) fallbackHint() string {
	hasOlderMembers := r.count(func(m *Member) bool { return r.outdated(m) == CauseTemplate && m.served() }) > 0
	switch {
	case r.fallsBack():
		return "; repairs use the last template that worked"
	case hasOlderMembers && !r.proven:
		return "; the pool has no earlier template to repair with"
	default:
		return ""
	}
}
