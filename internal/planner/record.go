package planner

import "slices"

// Record is the outcome of one call of Next, as a workflow history stores it. A replay applies the
// record instead of planning, so it reaches the same state whatever the planner has become. The
// long lists of the state are stored as changes, because most rounds touch a few members of many.
//
// It is serialised: add fields, but never rename or retype them, and never change what Apply does.
type Record struct {
	Plan Plan `json:"plan"`
	// State is the new state, with only the members that are new or changed and the new releases.
	State State `json:"state"`
	// Forgotten names the members that are gone, and Expired counts the releases that were dropped.
	Forgotten []string `json:"forgotten,omitempty"`
	Expired   int      `json:"expired,omitempty"`
}

// NewRecord returns the record of a plan that turned one state into another.
func NewRecord(before, after State, plan Plan) Record {
	rec := Record{Plan: plan, State: after}
	rec.State.Members = nil
	old := make(map[string]Member, len(before.Members))
	for _, m := range before.Members {
		old[m.Name] = m
	}
	for _, m := range after.Members {
		if old[m.Name] != m {
			rec.State.Members = append(rec.State.Members, m)
		}
		delete(old, m.Name)
	}
	for _, m := range before.Members {
		if _, gone := old[m.Name]; gone {
			rec.Forgotten = append(rec.Forgotten, m.Name)
		}
	}
	kept := before.Released
	for len(kept) > len(after.Released) || !slices.Equal(kept, after.Released[:len(kept)]) {
		kept = kept[1:]
	}
	rec.Expired, rec.State.Released = len(before.Released)-len(kept), after.Released[len(kept):]
	return rec
}

// Apply returns the state after the plan. It does not modify before.
func (rec Record) Apply(before State) State {
	forgotten := make(map[string]bool, len(rec.Forgotten))
	for _, name := range rec.Forgotten {
		forgotten[name] = true
	}
	after, index := rec.State, make(map[string]int, len(before.Members))
	after.Released = slices.Concat(before.Released[rec.Expired:], rec.State.Released)
	after.Members = slices.DeleteFunc(slices.Clone(before.Members), func(m Member) bool { return forgotten[m.Name] })
	for i, m := range after.Members {
		index[m.Name] = i
	}
	for _, m := range rec.State.Members {
		if i, known := index[m.Name]; known {
			after.Members[i] = m
		} else {
			after.Members = append(after.Members, m)
		}
	}
	return after
}
