package planner

// A member that the Pool deletes waits for the responses that still flow through it, for up to v1.MaxExtendedDrain.
// Like any member, it counts against the surge until it is gone. Other replacements can thus be delayed, which does
// little harm as long as the members that are due go on serving.

// awaitsResponses reports whether the member's drain has been extended, and may be again.
func (m *Member) awaitsResponses() bool { return m.DrainExtended && !m.Hurried }

// hurryDrains ends extended drains whose room the Pool needs in order to be available. Otherwise one event stream
// could leave a crawl with too few exits for an hour, or with none. The workflow repeats the delete of such a member.
func (r *round) hurryDrains() {
	serving := r.count((*Member).ready) + r.count((*Member).held) + r.count((*Member).starting)
	required := max(r.target.Replicas-r.unavailable, 1)
	// The other members that are leaving will make room soon.
	leaving := r.count(func(m *Member) bool { return m.departing() && !m.awaitsResponses() })
	needed := min(required-serving, r.shortfall(), r.affordable()) - max(r.room.free, 0) - leaving

	waiting := r.filter((*Member).awaitsResponses)
	var names []string
	for _, m := range waiting[:max(0, min(needed, len(waiting)))] {
		m.Hurried = true
		m.DeleteSent = false
		m.Leaving = true
		names = append(names, m.Name)
	}
	r.addEvent("DeletingMembers", names, "too few members serve to wait for responses any longer")
}
