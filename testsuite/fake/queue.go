package fake

import (
	"slices"

	"github.com/egressfleet/egressfleet/providers"
)

// Call records a completed call.
type Call struct {
	Op       string // one of the Op constants
	ID       string // empty for a list
	Attempt  int    // Create only
	Class    providers.Class
	Err      error // returned to the caller
	Panicked bool
}

// NextErr queues one error for each of the next calls of op, which then skip the backend. A nil
// entry lets a call through. A bare class is accepted, so NextErr(OpGet, ErrNotFound) injects
// one false NotFound.
func (f *Faults) NextErr(op string, errs ...error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, err := range errs {
		if class, ok := err.(providers.Class); ok { //nolint:errorlint // a bare class, not one in a chain
			err = Failing(class)(nil)
		}
		f.next[op] = append(f.next[op], err)
	}
}

// Recorded returns every call in order of completion.
func (f *Faults) Recorded() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.recorded)
}

func (f *Faults) record(tgt target, err error, panicked bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recorded = append(f.recorded, Call{tgt.op, tgt.id, tgt.attempt, providers.ClassOf(err), err, panicked})
}

// visibility tracks existing instances that reads should miss.
type visibility struct {
	polls   int             // reads that miss each new instance
	unseen  map[string]int  // remaining misses, by ID
	created map[string]bool // IDs already created, so that a retry does not hide them again
	omitted map[string]bool
}

func (s *visibility) clear() {
	s.polls = 0
	clear(s.unseen)
	clear(s.omitted)
}

// HideNew hides each new instance from that many Get or list calls. It simulates a provider that
// exposes its backend's eventual consistency.
func (f *Faults) HideNew(polls int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.polls = polls
}

// PartialList silently omits the IDs from lists until Heal.
func (f *Faults) PartialList(ids ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range ids {
		f.omitted[id] = true
	}
}

func (f *Faults) hideNew(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.created[id] {
		f.created[id] = true
		f.unseen[id] = f.polls
	}
}

// forget makes HideNew apply to the next instance with this ID.
func (f *Faults) forget(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.created, id)
	delete(f.unseen, id)
}

// consumeHiddenRead reports whether this read should miss the instance.
func (f *Faults) consumeHiddenRead(id string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unseen[id] == 0 {
		return false
	}
	f.unseen[id]--
	return true
}

func (f *Faults) filterVisible(all []providers.Instance) []providers.Instance {
	return slices.DeleteFunc(all, func(i providers.Instance) bool {
		f.mu.Lock()
		out := f.omitted[i.ID]
		f.mu.Unlock()
		return f.consumeHiddenRead(i.ID) || out
	})
}
