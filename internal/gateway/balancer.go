package gateway

import (
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/lru"
)

// maxGroups bounds the cached selections, whose keys clients choose.
const maxGroups = 256

// balancer chooses upstreams: round robin over exits, or by sticky id.
type balancer struct {
	bans           *feedback.Box
	sessionTimeout time.Duration

	mu       sync.Mutex
	table    *table // the table from which groups were filled
	groups   *lru.Cache[groupKey, *group]
	cursors  *lru.Cache[cursorKey, *int]
	sessions *lru.Cache[sessionKey, *session]
}

type groupKey struct {
	selector
	grant *access.Grant // nil if unrestricted
}

// cursorKey gives each host its own rotation. With a shared one, a client that alternates between
// two hosts would show each of them half of the exits.
type cursorKey struct {
	group groupKey
	host  uint64
}

// group is the part of a table that one selector and token may use.
type group struct {
	key        groupKey
	table      *table
	members    []*member
	exitHashes []uint64    // of members; contiguous, because each new sticky id scans them
	exits      [][]*member // members by exit
	next       int         // where the rotation of a new host starts
}

func newBalancer(bans *feedback.Box, limits Limits) *balancer {
	return &balancer{
		bans: bans, sessionTimeout: limits.SessionTimeout,
		groups:   lru.New[groupKey, *group](maxGroups),
		cursors:  lru.New[cursorKey, *int](maxSites),
		sessions: lru.New[sessionKey, *session](limits.MaxSessions),
	}
}

// pick returns an upstream that r has not tried and its target has not banned. Ejected upstreams
// are the last resort.
func (b *balancer) pick(t *table, r *request) (*member, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g := b.group(t, r)
	switch {
	case len(g.members) == 0 && t.fleetUnknown:
		return nil, errFleetUnknown
	case len(g.members) == 0:
		return nil, errNoMatch
	}
	choose := b.pickNext
	if r.session != "" {
		choose = b.pickSticky
	}
	banned := b.bans.For(r.target.Host)
	working := func(m *member) bool { return !m.ejected.Load() && !banned(m.exit) }
	if down, ok := r.downProvider(); ok {
		if m := choose(g, r, func(m *member) bool { return m.attrs.provider != down && working(m) }); m != nil {
			return m, nil
		}
	}
	if m := choose(g, r, working); m != nil {
		return m, nil
	}
	if m := choose(g, r, func(m *member) bool { return !banned(m.exit) }); m != nil {
		return m, nil
	}
	return nil, noUpstream("the site has banned every matching exit")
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
			*old = group{key: old.key, next: old.next}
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
	return g.key.matches(m.attrs) && (g.key.grant == nil || m.visibleTo(g.key.grant))
}

// pickNext returns a usable member of the next exit that has one, or nil.
func (b *balancer) pickNext(g *group, r *request, usable func(*member) bool) *member {
	key := cursorKey{g.key, xxhash.Sum64String(r.target.Host)}
	cursor, ok := b.cursors.Get(key)
	if !ok {
		cursor = new(g.next)
		b.cursors.Add(key, cursor)
		defer func() { g.next = *cursor }()
	}
	for turn := *cursor; turn < *cursor+len(g.exits); turn++ {
		members, round := g.exits[turn%len(g.exits)], turn/len(g.exits)
		for i := range members {
			if m := members[(round+i)%len(members)]; usable(m) && !r.hasTried(m) {
				*cursor = turn + 1
				return m
			}
		}
	}
	return nil
}

// downProvider returns the provider that r's last attempt should avoid, because all others went to it
// and ended in an ejection. Just after the loss of a provider none of its proxies is ejected yet, and
// a request could spend every attempt on them.
func (r *request) downProvider() (provider string, ok bool) {
	if len(r.tried) < maxAttempts-1 {
		return "", false
	}
	provider = r.tried[0].attrs.provider
	return provider, !slices.ContainsFunc(r.tried, func(m *member) bool {
		return m.attrs.provider != provider || !m.ejected.Load()
	})
}

func (r *request) hasTried(m *member) bool {
	return slices.ContainsFunc(r.tried, func(tried *member) bool { return tried.upstream == m.upstream })
}
