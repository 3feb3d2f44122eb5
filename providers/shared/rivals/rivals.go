// Package rivals notices another machine that manages the same firewall, which is usually a second copy of a fleet
// folder, or another worker of a cluster.
//
// With sourceRanges: [auto], each copy would write its own address over the other's at every listing, and each would be
// shut out half of the time. Once a copy has noticed the other, it admits both addresses, and the firewall settles.
//
// A stray address is not a rival, and is removed as always. It must have done one of two things that only another
// writer does:
//
//   - It has taken the place of this machine's address. That is what the copy that was there first sees.
//   - It is back after it was removed. That is what the second copy sees, once the first admits both.
//
// The workers of a cluster come and go, so a rival that was admitted there would stay in the firewall long after its
// address had passed to someone else. Their Watch only reports the fight, for as long as it goes on.
package rivals

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// readLag is how long a backend may go on showing a firewall as it was before a change.
const readLag = 5 * time.Second

// FightMemory is how long a sign of a rival counts toward a fight. The firewall must be read several times within it.
const FightMemory = 3 * time.Minute

// Watch has what one process has seen of its firewalls. It outlasts the reloads of providers, and is safe for
// concurrent use. The zero Watch is ready to use.
type Watch struct {
	// ReportOnly keeps rivals out of the firewalls. Want and Found then return none, and only Fighting tells of them.
	ReportOnly bool

	mu        sync.Mutex
	own       map[netip.Prefix]bool // every range that this process has wanted
	firewalls map[string]*history
	rivals    map[netip.Prefix]time.Time // with the time at which each was noticed
	fighting  map[netip.Prefix]time.Time // with the time of the last repeated sign of each
}

// history is what has been seen of one firewall.
type history struct {
	admittedAt time.Time                  // when it was first seen to admit this machine
	strangers  []netip.Prefix             // in the latest reading
	removedAt  map[netip.Prefix]time.Time // when each earlier stranger was first seen to be gone
	lastSignAt time.Time                  // when a rival was last seen to have written to it
}

// Want notes the ranges of this process. A write that was under way can bring one back after it has been dropped, so
// none of them is ever a rival. It returns the addresses of the rivals.
func (w *Watch) Want(ranges []netip.Prefix) (rivals []netip.Prefix) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.own == nil {
		w.own = map[netip.Prefix]bool{}
	}
	for _, r := range ranges {
		w.own[r] = true
	}
	return slices.SortedFunc(maps.Keys(w.rivals), netip.Prefix.Compare)
}

// Saw notes the ranges that a firewall admits. self is this machine's address.
func (w *Watch) Saw(firewall string, admitted []netip.Prefix, self netip.Prefix, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.firewalls == nil {
		w.firewalls = map[string]*history{}
		w.rivals = map[netip.Prefix]time.Time{}
		w.fighting = map[netip.Prefix]time.Time{}
	}
	h := w.firewalls[firewall]
	if h == nil {
		h = &history{removedAt: map[netip.Prefix]time.Time{}}
		w.firewalls[firewall] = h
	}
	isSettled := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= readLag }

	strangers := slices.DeleteFunc(slices.Clone(admitted), func(r netip.Prefix) bool {
		return w.own[r] || !r.IsSingleIP()
	})
	admitsSelf := slices.Contains(admitted, self)
	hasTakenOver := !admitsSelf && isSettled(h.admittedAt) && len(strangers) == 1
	for _, r := range strangers {
		isRival := hasTakenOver || isSettled(h.removedAt[r])
		if !isRival {
			continue
		}
		if _, isKnown := w.rivals[r]; !isKnown && !w.ReportOnly {
			w.rivals[r] = now
		}
		if isNewWrite := !slices.Contains(h.strangers, r); isNewWrite {
			w.noteWrite(h, r, now)
		}
	}

	for _, r := range h.strangers {
		if !slices.Contains(strangers, r) && h.removedAt[r].IsZero() {
			h.removedAt[r] = now
		}
	}
	h.strangers = strangers
	if admitsSelf && h.admittedAt.IsZero() {
		h.admittedAt = now
	}
}

// noteWrite notes that a rival has put its address into a firewall. One write is no fight, because a worker that is
// being replaced may write its address once more before it stops.
func (w *Watch) noteWrite(h *history, rival netip.Prefix, now time.Time) {
	sinceLast := now.Sub(h.lastSignAt)
	if sinceLast < readLag {
		return // this may be the same write again
	}
	h.lastSignAt = now
	if sinceLast < FightMemory {
		w.fighting[rival] = now
	}
}

// Found returns the addresses of the rivals, and when the first was noticed.
func (w *Watch) Found() (addresses []netip.Addr, since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r, at := range w.rivals {
		addresses = append(addresses, r.Addr())
		since = timing.Earliest(since, at)
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses, since
}

// Fighting returns the sorted addresses that keep returning to a firewall from which this process removes them.
func (w *Watch) Fighting(now time.Time) (addresses []netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r, at := range w.fighting {
		if now.Sub(at) < FightMemory {
			addresses = append(addresses, r.Addr())
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses
}
