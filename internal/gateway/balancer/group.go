package balancer

import (
	"slices"
	"time"
	"unique"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

type groupKey struct {
	selector proxyselector.Selector
	grant    *access.Grant // nil if unrestricted
}

// group is the part of a table that one selector and token may use. The balancer's lock guards it.
type group struct {
	key    groupKey
	handle unique.Handle[groupKey] // of key
	groupHistory

	table      *table
	spent      []string // providers whose upstreams are not among the candidates
	leftOut    string   // one of them that has a matching upstream, if any
	candidates []*Candidate
	exitHashes []uint64       // of candidates; contiguous, because each new sticky id scans them
	exits      [][]*Candidate // candidates by exit
}

// groupHistory is what a group keeps when the table changes.
type groupHistory struct {
	next       int // where the rotation of a new host starts
	lastServed *Candidate
	servedAt   time.Time
	network    network
	awaitedAt  time.Time // when a request last waited for one of its upstreams

	// An outage lasts while requests find every candidate ejected.
	outage                 outageCount // as of outageEnd
	outageStart, outageEnd time.Time
}

// outageGrace is how far apart the candidates of a group may fail, or return, and still count as one outage.
const outageGrace = time.Minute

// recovering reports whether the group is in an outage, or has just been. No sticky id moves meanwhile.
func (h *groupHistory) recovering() bool { return time.Since(h.outageEnd) < outageGrace }

func (h *groupHistory) recordOutage(now outageCount) {
	if !h.recovering() {
		h.outageStart = time.Now()
	}
	h.outage = now
	h.outageEnd = time.Now()
}

// group returns the group of sel, or the reason why that has no candidates. The caller holds the lock.
func (b *Balancer) group(t *table, sel *Selection) (*group, error) {
	wanted, refusal := sel.Wanted()
	if refusal != nil {
		return nil, refusal
	}
	g := b.groupFor(t, wanted, sel.Grant)
	if len(g.candidates) == 0 {
		return nil, b.noMatchError(g)
	}
	return g, nil
}

func (b *Balancer) groupFor(t *table, s proxyselector.Selector, grant *access.Grant) *group {
	key := groupKey{selector: s}
	if grant.Restricted() {
		key.grant = grant
	}
	g, ok := b.groups.Get(key)
	if !ok {
		g = &group{key: key, handle: unique.Make(key)}
		b.groups.Add(key, g)
	}
	spent := b.spentProviders(t)
	if b.table != t || !slices.Equal(b.spent, spent) {
		b.table = t
		b.spent = spent
		for _, old := range b.groups.Values() { // so that unused groups retain no old table
			*old = group{key: old.key, handle: old.handle, groupHistory: old.groupHistory}
		}
	}
	if g.table == nil {
		g.fill(t, spent)
	}
	return g
}

func (g *group) fill(t *table, spent []string) {
	g.table = t
	g.spent = spent
	for _, m := range t.candidates {
		if g.contains(m) {
			g.candidates = append(g.candidates, m)
			g.exitHashes = append(g.exitHashes, m.exitHash)
		} else if g.leftOut == "" && g.key.matches(m) {
			g.leftOut = m.Attrs.Provider
		}
	}
	first := 0
	for i, m := range g.candidates {
		if i+1 == len(g.candidates) || g.candidates[i+1].ExitID != m.ExitID {
			g.exits = append(g.exits, g.candidates[first:i+1])
			first = i + 1
		}
	}
}

func (g *group) contains(m *Candidate) bool {
	return !slices.Contains(g.spent, m.Attrs.Provider) && g.key.matches(m)
}

func (k groupKey) matches(m *Candidate) bool {
	return k.selector.Matches(m.Attrs) && (k.grant == nil || m.VisibleTo(k.grant))
}

// find returns the group's version of a candidate of an earlier table, or nil. old may be nil.
func (g *group) find(old *Candidate) *Candidate {
	if old == nil {
		return nil
	}
	if m := g.table.find(old); m != nil && g.contains(m) {
		return m
	}
	return nil
}

func (g *group) allEjected() bool {
	return !slices.ContainsFunc(g.candidates, func(m *Candidate) bool { return !m.IsEjected() })
}

// rendezvous returns the usable candidate with the highest hash for id, or nil. It ranks exits before
// names, so that an exit with many proxies gets no more ids. The result is the same in every process.
func (g *group) rendezvous(id uint64, usable func(*Candidate) bool) (best *Candidate) {
	var bestExit, bestName uint64
	for i, hash := range g.exitHashes {
		exit := mix(id ^ hash)
		if exit < bestExit {
			continue
		}
		m := g.candidates[i]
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
