package testsite

import (
	"maps"
	"net/netip"
	"slices"
)

// Visit is an entry of a site's log.
type Visit struct {
	Path   string
	From   netip.AddrPort // identifies the connection, and so the tunnel
	Secure bool
}

// Exit returns the address that the site has seen.
func (v Visit) Exit() string { return v.From.Addr().String() }

// Visits returns the log, oldest first. The caller must not change it.
func (s *Site) Visits() []Visit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clip(s.visits)
}

// VisitCount returns the length of the log.
func (s *Site) VisitCount() int { return len(s.Visits()) }

// VisitsSince returns the visits after an earlier VisitCount.
func (s *Site) VisitsSince(count int) []Visit { return s.Visits()[count:] }

// ExitsOf returns the sorted client addresses of one scheme's visits.
func ExitsOf(visits []Visit, secure bool) []string {
	exits := map[string]bool{}
	for _, v := range visits {
		if v.Secure == secure {
			exits[v.Exit()] = true
		}
	}
	return slices.Sorted(maps.Keys(exits))
}

// CountBy returns the number of visits with each key.
func CountBy[K comparable](visits []Visit, key func(Visit) K) map[K]int {
	counts := map[K]int{}
	for _, v := range visits {
		counts[key(v)]++
	}
	return counts
}

// ByTunnel is a key for CountBy.
func ByTunnel(v Visit) netip.AddrPort { return v.From }

// ByPath is a key for CountBy.
func ByPath(v Visit) string { return v.Path }
