package gateway

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

type groupKey struct {
	selector proxyselector.Selector
	grant    *access.Grant // nil if unrestricted
}

// group is the part of a table that one selector and token may use. The balancer's lock guards it.
type group struct {
	key groupKey
	groupHistory

	table      *table
	members    []*member
	exitHashes []uint64    // of members; contiguous, because each new sticky id scans them
	exits      [][]*member // members by exit
}

// groupHistory is what a group keeps when the table changes.
type groupHistory struct {
	next       int // where the rotation of a new host starts
	lastServed *member

	// An outage lasts while requests find every member ejected.
	outage                 outageCount // as of outageEnd
	outageStart, outageEnd time.Time
}

// outageGrace is how far apart the members of a group may fail, or return, and still count as one outage.
const outageGrace = time.Minute

// recovering reports whether the group is in an outage, or has just been. No sticky id moves meanwhile.
func (h *groupHistory) recovering() bool { return time.Since(h.outageEnd) < outageGrace }

func (h *groupHistory) recordOutage(now outageCount) {
	if !h.recovering() {
		h.outageStart = time.Now()
	}
	h.outage, h.outageEnd = now, time.Now()
}

func (b *balancer) group(t *table, r *request) *group {
	key := groupKey{selector: r.selector}
	if r.grant.Restricted() {
		key.grant = r.grant
	}
	g, ok := b.groups.Get(key)
	if !ok {
		g = &group{key: key}
		b.groups.Add(key, g)
	}
	if b.table != t {
		b.table = t
		for _, old := range b.groups.Values() { // so that unused groups retain no old table
			*old = group{key: old.key, groupHistory: old.groupHistory}
		}
	}
	if g.table == nil {
		g.fill(t)
	}
	return g
}

func (g *group) fill(t *table) {
	g.table = t
	for _, m := range t.members {
		if g.contains(m) {
			g.members, g.exitHashes = append(g.members, m), append(g.exitHashes, m.exitHash)
		}
	}
	first := 0
	for i, m := range g.members {
		if i+1 == len(g.members) || g.members[i+1].exit != m.exit {
			g.exits = append(g.exits, g.members[first:i+1])
			first = i + 1
		}
	}
}

func (g *group) contains(m *member) bool {
	return g.key.selector.Matches(m.attrs) && (g.key.grant == nil || m.visibleTo(g.key.grant))
}

// find returns the group's version of a member of an earlier table, or nil. old may be nil.
func (g *group) find(old *member) *member {
	if old == nil {
		return nil
	}
	if m := g.table.find(old); m != nil && g.contains(m) {
		return m
	}
	return nil
}

func (g *group) allEjected() bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool { return !m.isEjected() })
}

// rendezvous returns the usable member with the highest hash for id, or nil. It ranks exits before
// names, so that an exit with many proxies gets no more ids. The result is the same in every process.
func (g *group) rendezvous(id uint64, usable func(*member) bool) (best *member) {
	var bestExit, bestName uint64
	for i, hash := range g.exitHashes {
		exit := mix(id ^ hash)
		if exit < bestExit {
			continue
		}
		m := g.members[i]
		if name := mix(id ^ m.nameHash); (exit > bestExit || name >= bestName) && usable(m) {
			best, bestExit, bestName = m, exit, name
		}
	}
	return best
}

// mix is the finaliser of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
