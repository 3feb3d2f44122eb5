package version1

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
)

type target struct{ planner.Target }

// entry is a spread entry during one plan.
type entry struct {
	v1.SpreadEntry
	*EntryState
	want Revision
	// current counts the members that need no replacement.
	current int
	// open is how many members the entry's failures allow it to gain now, and room how many its
	// max allows of those.
	open, room int
}

// entries resolves the spread, with copies of the stored entry states.
func (t target) entries(stored []EntryState) []*entry {
	var entries []*entry
	revisions := t.Revisions()
	for i, e := range t.Spec.Entries() {
		want := revisions[i]
		state := EntryState{Key: want.Entry}
		for _, s := range stored {
			if s.Key == want.Entry {
				state = s
			}
		}
		if t.SecretError == "" {
			state.setRevision(hash(want.Template, want.Check, want.Content))
		}
		entries = append(entries, &entry{SpreadEntry: e, EntryState: &state, want: want})
	}
	return entries
}

func (t target) maxAge() time.Duration { return t.Spec.Rotation.MaxAge.Or(0) }
