package ceiling

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/providers"
)

// listingLag is how long a backend may take to list a new instance. The Proxy workflow allows the same.
const listingLag = time.Minute

// slots is the content of a Ledger. It is stored, so its fields must keep their meaning.
type slots struct {
	// Counted is true once a listing has covered every location that the provider may use.
	Counted bool            `json:"counted,omitempty"`
	ByUID   map[string]slot `json:"slots,omitempty"`
}

// slot stands for the instances that a UID has, or may be about to get.
type slot struct {
	IDs []string `json:"ids,omitempty"` // empty until a create or a listing has named one
	// Until is the time from which a listing is sure to show the instance, if it exists.
	Until    time.Time `json:"until"`
	Deleting bool      `json:"deleting,omitempty"` // the backend has accepted a Delete
	Missing  bool      `json:"missing,omitempty"`  // Get has not found the instance
}

func (s slots) clone() slots {
	byUID := make(map[string]slot, len(s.ByUID))
	maps.Copy(byUID, s.ByUID)
	return slots{Counted: s.Counted, ByUID: byUID}
}

func (s *slots) count() (n int) {
	for _, taken := range s.ByUID {
		n += max(len(taken.IDs), 1)
	}
	return n
}

func (s *slots) has(uid string) bool {
	_, found := s.ByUID[uid]
	return found
}

// merge brings the slots in line with a listing that began at start.
func (s *slots) merge(listing providers.Inventory, start time.Time) {
	listed := map[string][]string{}
	for _, i := range listing.Instances {
		uid := cmp.Or(i.UID, i.ID) // one that has lost its mark is billed too
		listed[uid] = append(listed[uid], i.ID)
	}
	for uid, ids := range listed {
		taken := s.ByUID[uid]
		taken.IDs = ids
		taken.Until = timing.Latest(taken.Until, start) // so that an older listing of another process cannot free it
		taken.Missing = false
		s.ByUID[uid] = taken
	}
	// A partial listing needs Get to agree. Otherwise an outage of one zone would either free the slots of its instances,
	// or keep those of the other zones taken for as long as it lasts.
	complete := len(listing.Omitted) == 0
	maps.DeleteFunc(s.ByUID, func(uid string, taken slot) bool {
		isAbsent := listed[uid] == nil && start.After(taken.Until)
		return isAbsent && (complete || taken.Missing)
	})
}

// attempt is one call of Create that has a slot.
type attempt struct {
	uid string
	// before is the slot as it was, and held its Until during the call.
	before slot
	held   time.Time
}

// begin holds a slot for a create that ends by deadline. It forgets the IDs, so that a late answer about the previous
// instance, which has the same ID, cannot free the slot.
func (s *slots) begin(uid string, deadline time.Time) attempt {
	before := s.ByUID[uid]
	held := timing.Latest(before.Until, deadline.Add(listingLag))
	s.ByUID[uid] = slot{Until: held}
	return attempt{uid: uid, before: before, held: held}
}

// end records the result of a create. A transient error leaves its outcome unknown.
func (s *slots) end(a attempt, id string, err error, now time.Time) {
	taken := s.ByUID[a.uid]
	if taken.Until.After(a.held) { // another create of this UID is under way
		return
	}
	switch {
	case err == nil:
		taken = slot{IDs: []string{id}, Until: now.Add(listingLag)}
	case providers.ClassOf(err) == providers.ErrTransient:
		taken.Until = timing.Latest(a.before.Until, now.Add(listingLag))
	default:
		taken.Until = timing.Latest(a.before.Until, now)
		taken.Missing = a.before.Until.IsZero()
	}
	s.ByUID[a.uid] = taken
}

// edit changes the slot of an instance, if there is one.
func (s *slots) edit(id string, change func(*slot)) {
	for uid, taken := range s.ByUID {
		if slices.Contains(taken.IDs, id) {
			change(&taken)
			s.ByUID[uid] = taken
		}
	}
}
