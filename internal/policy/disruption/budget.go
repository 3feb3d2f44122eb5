// Package disruption limits how many proxies are replaced at once. It is pure and stores
// nothing: callers derive a Budget from a listing each time. docs/guides/disruption.md states
// what that guarantees.
package disruption

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Budget holds the replacement slots of a group of proxies.
type Budget struct {
	slots   int
	holders map[string]bool
}

// New returns the budget of members, in which each replacement under way holds a slot.
func New(size Size, members []Member, now time.Time) *Budget {
	b := &Budget{holders: map[string]bool{}}
	total := 0
	for _, m := range members {
		if m.State == Deleting {
			continue
		}
		total++
		if now.Before(m.SlotUntil) {
			b.holders[m.Key] = true
		}
	}
	b.slots = size.Of(total)
	return b
}

// ForProxies is New for a list of proxies.
func ForProxies(size Size, proxies []v1.Proxy, now time.Time) *Budget {
	members := make([]Member, len(proxies))
	for i, p := range proxies {
		members[i] = MemberOf(p)
	}
	return New(size, members, now)
}

// Used returns the number of slots in use. Unbudgeted replacements can push it above the size.
func (b *Budget) Used() int { return len(b.holders) }

// Free returns the number of replacements that may start.
func (b *Budget) Free() int { return max(0, b.slots-b.Used()) }

// Allows reports whether a member may be replaced: it holds a slot, or one is free.
func (b *Budget) Allows(key string) bool { return b.holders[key] || b.Free() > 0 }

// Take records a replacement that the listing does not show yet. It is idempotent.
func (b *Budget) Take(key string) { b.holders[key] = true }
