package peering

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxPastViews is how many changes of the members are remembered. An older one counts as a change for every site.
const maxPastViews = 16

// view says who can own a site. It does not change.
type view struct {
	members map[string]*client // by ID; this gateway has a nil client
	apart   int                // the listed gateways that take no part
	past    []pastView         // the latest first

	madeAt   time.Time
	thawedAt time.Time // when this process last went on after standing still
}

type pastView struct {
	members []string
	until   time.Time
}

func (v *view) has(id string) bool { return v != nil && v.members[id] != nil }

func (v *view) ids() []string { return slices.Sorted(maps.Keys(v.members)) }

// ownerAmong returns the ID with the highest hash for a site. A gateway that comes or goes thus moves only its own
// sites.
func ownerAmong(ids []string, site string) (owner string) {
	var highest [sha256.Size]byte
	for _, id := range ids {
		if sum := sha256.Sum256([]byte(id + site)); bytes.Compare(sum[:], highest[:]) > 0 {
			highest = sum
			owner = id
		}
	}
	return owner
}

// ownerOf returns the owner of a site, and since when it has been that. The time is zero if it always has.
func (v *view) ownerOf(site string) (owner string, since time.Time) {
	owner = ownerAmong(v.ids(), site)
	for i, past := range v.past {
		if i == maxPastViews-1 || ownerAmong(past.members, site) != owner {
			return owner, past.until
		}
	}
	return owner, time.Time{}
}

// lastThaw returns when this process last went on after standing still, as under SIGSTOP or in a paused VM.
//
// The other gateways have taken over its sites meanwhile, and its own view shows no change. So every site counts as
// having changed its owner then. The age of the view tells of it even before the next round has run.
func (v *view) lastThaw(now time.Time) time.Time {
	if now.Sub(v.madeAt) > inTouchFor {
		return now
	}
	return v.thawedAt
}

// Stretch implements pacing.Peers. With one of three gateways apart, the other two use two thirds of each limit.
func (g *Group) Stretch() float64 {
	v := g.view.Load()
	if v == nil {
		return 1
	}
	return float64(len(v.members)+v.apart) / float64(len(v.members))
}

// updateView applies the results of a round.
func (g *Group) updateView() {
	next := &view{members: map[string]*client{}, madeAt: time.Now()}
	g.mu.Lock()
	for _, l := range g.links {
		if l.isMember {
			next.members[l.id] = l.client
		}
		takesPart := l.isMember || l.id == g.id || g.contacts[l.id].isLeaving()
		if takesPart {
			l.apartSince = time.Time{}
		} else if l.apartSince.IsZero() {
			l.apartSince = time.Now()
		}
	}
	next.apart = len(g.linksApart())
	g.mu.Unlock()

	others := next.ids()
	if !g.leaving.Load() || len(others) == 0 {
		next.members[g.id] = nil
	}
	previous := g.view.Load()
	changed := previous != nil && !slices.Equal(previous.ids(), next.ids())
	switch {
	case previous == nil:
		next.past = []pastView{{members: others, until: time.Now()}}
	case changed:
		kept := previous.past[:min(len(previous.past), maxPastViews-1)]
		next.past = slices.Concat([]pastView{{members: previous.ids(), until: time.Now()}}, kept)
	default:
		next.past = previous.past
	}
	if previous != nil {
		next.thawedAt = previous.lastThaw(next.madeAt)
	}
	g.view.Store(next)
	if changed {
		g.pacer.ForgetWindows()
	}
}

// linksApart returns the links of the gateways that take no part. The caller holds the lock.
//
// A name such as localhost has an IPv4 and an IPv6 address for one gateway, which may listen on only one of them. So
// of each entry, only the family with fewer failures counts.
func (g *Group) linksApart() (apart []*link) {
	type family struct {
		entry string
		isV6  bool
	}
	byFamily := map[family][]*link{}
	for address, l := range g.links {
		key := family{entry: l.peer.Entry, isV6: strings.HasPrefix(address, "[")}
		failed := byFamily[key]
		if !l.apartSince.IsZero() {
			failed = append(failed, l)
		}
		byFamily[key] = failed
	}
	for key, failed := range byFamily {
		other, hasBoth := byFamily[family{entry: key.entry, isV6: !key.isV6}]
		otherCounts := len(other) < len(failed) || (len(other) == len(failed) && key.isV6)
		if !hasBoth || !otherCounts {
			apart = append(apart, failed...)
		}
	}
	return apart
}
