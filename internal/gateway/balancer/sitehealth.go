package balancer

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

const (
	// maxTroubles bounds the pairs of an upstream and a scope that are remembered.
	maxTroubles = 50_000
	// maxSuspects bounds the unconfirmed failures that are remembered for one host.
	maxSuspects = 32
)

// scope is a host or a whole site, with a port and the way in which it is reached. Proxies often
// allow a tunnel to one port but not to another, or a plain request but no tunnel.
type scope uint64

var scopeSeed = maphash.MakeSeed()

// Destination is a target as siteHealth knows it.
type Destination struct {
	target.Target
	Site  string
	Plain bool // reached by a plain HTTP request rather than a tunnel
	// scopes are the host and the site. With the site alone, successes on www would
	// hide the failures on an images host. With the host alone, a crawl of many subdomains would never
	// see the same failure twice.
	scopes []scope
}

// DestinationOf returns t as it is reached by plain HTTP, or else by a tunnel.
func DestinationOf(t target.Target, plain bool) Destination {
	type key struct {
		name         string
		port         uint16
		plain, whole bool
	}
	d := Destination{Target: t, Site: t.Site(), Plain: plain}
	d.scopes = []scope{
		scope(maphash.Comparable(scopeSeed, key{t.Host, t.Port, plain, false})),
		scope(maphash.Comparable(scopeSeed, key{d.Site, t.Port, plain, true})),
	}
	return d
}

// placeOf returns what d.scopes[i] stands for.
func (d Destination) placeOf(i int) *place {
	if i == 0 {
		return &place{name: strings.Clone(d.Host), port: d.Port}
	}
	return &place{name: strings.Clone(d.Site), port: d.Port, whole: true}
}

// siteHealth remembers which upstreams fail which sites.
//
// A failure counts against an upstream only once another upstream has reached the same host. A site
// that is down for every exit therefore changes nothing, and has all its exits when it returns.
type siteHealth struct {
	mu       sync.Mutex
	scopes   *lru.Cache[scope, *scopeState]
	troubles *lru.Cache[troubleKey, *trouble]
}

type scopeState struct {
	reachedBy *Candidate // most recently
	// suspects failed a request that could not try another upstream. The next success confirms them.
	// Each is listed once, so that an outage of the site costs an upstream at most one strike.
	suspects []suspect
}

// suspect is an upstream's failure that may be the site's fault.
type suspect struct {
	*Candidate
	// empty is set if the upstream opened a tunnel that then carried nothing from the site. Some
	// proxies answer 200 before they connect, and some sites accept a blocked address and hang up.
	// Only data from the site disproves that; an open tunnel does not.
	empty bool
}

type troubleKey struct {
	scope    scope
	upstream *upstream.Proxy
}

// trouble is an upstream's recent failures in one scope.
type trouble struct {
	strikes int  // confirmed failures in a row
	empty   bool // of the latest strike
	backoff backoff
	place   *place // set once it is avoided, because a scope is only a hash
}

// place is the host or the whole site for which an upstream is avoided.
type place struct {
	name  string
	port  uint16
	whole bool
}

func (t *trouble) avoided() bool { return t.strikes >= failureThreshold }

func newSiteHealth() *siteHealth {
	return &siteHealth{
		scopes: lru.New[scope, *scopeState](2 * maxSites), troubles: lru.New[troubleKey, *trouble](maxTroubles),
	}
}

func (h *siteHealth) resize(hosts int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.scopes.Resize(2 * hosts) // a host and its site
}

func (h *siteHealth) state(s scope) *scopeState {
	state, ok := h.scopes.Get(s)
	if !ok {
		state = new(scopeState)
		h.scopes.Add(s, state)
	}
	return state
}

// avoidance reports whether u is avoided for d, and why.
func (h *siteHealth) avoidance(d Destination, u *upstream.Proxy) (why trouble, avoided bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range d.scopes {
		if t, ok := h.troubles.Get(troubleKey{s, u}); ok && t.avoided() {
			return *t, true
		}
	}
	return trouble{}, false
}

// avoidedPlaces returns where each upstream is avoided.
func (h *siteHealth) avoidedPlaces() map[*upstream.Proxy][]*place {
	h.mu.Lock()
	defer h.mu.Unlock()
	places := map[*upstream.Proxy][]*place{}
	for _, key := range h.troubles.Keys() {
		if t, _ := h.troubles.Peek(key); t.avoided() {
			places[key.upstream] = append(places[key.upstream], t.place)
		}
	}
	return places
}

// reachedBy returns the candidates that most recently reached d's host and its site. Either may be nil.
func (h *siteHealth) reachedBy(d Destination) (candidates []*Candidate) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range d.scopes {
		candidates = append(candidates, h.state(s).reachedBy)
	}
	return candidates
}

func (h *siteHealth) hasReachedHost(d Destination) bool { return h.reachedBy(d)[0] != nil }

func (h *siteHealth) addSuspect(d Destination, failure suspect) {
	h.mu.Lock()
	defer h.mu.Unlock()
	host := h.state(d.scopes[0])
	listed := slices.ContainsFunc(host.suspects, func(s suspect) bool { return s.Proxy == failure.Proxy })
	if !listed && len(host.suspects) < maxSuspects {
		host.suspects = append(host.suspects, failure)
	}
}

// proof is what a success shows. A tunnel gives the two parts separately, and its end may come so long
// after its start that it says nothing about new connections.
type proof struct{ connects, carriesData bool }

// refutes reports whether p shows that a failure is over. An empty tunnel needs data, and any other
// failure needs a new connection.
func (p proof) refutes(empty bool) bool {
	if empty {
		return p.carriesData
	}
	return p.connects
}

// recordSuccess notes that m reached d, and returns the suspects that this confirms.
func (h *siteHealth) recordSuccess(d Destination, m *Candidate, p proof) (confirmed []suspect) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range d.scopes {
		t, troubled := h.troubles.Peek(troubleKey{s, m.Proxy})
		if troubled && t.strikes > 0 && !p.refutes(t.empty) {
			continue
		}
		if p.connects {
			h.state(s).reachedBy = m
		}
		if troubled {
			t.strikes = 0
			t.empty = false // the backoff stays, in case of a relapse
		}
	}
	host := h.state(d.scopes[0])
	host.suspects = slices.DeleteFunc(host.suspects, func(s suspect) bool {
		decided := p.refutes(s.empty)
		if decided && s.Proxy != m.Proxy {
			confirmed = append(confirmed, s)
		}
		return decided
	})
	return confirmed
}

// strike counts a confirmed failure. If the upstream is avoided from now on, it returns the backoff.
func (h *siteHealth) strike(d Destination, failure suspect) (delay time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range d.scopes {
		key := troubleKey{s, failure.Proxy}
		t, ok := h.troubles.Get(key)
		if !ok {
			t = new(trouble)
			h.troubles.Add(key, t)
		}
		if t.avoided() {
			continue
		}
		t.strikes++
		t.empty = failure.empty
		if t.avoided() {
			t.backoff.start()
			delay = t.backoff.delay
			t.place = d.placeOf(i)
		}
	}
	return delay
}

// recordFailedCheck makes u wait longer for its next check of d.
func (h *siteHealth) recordFailedCheck(d Destination, u *upstream.Proxy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range d.scopes {
		if t, ok := h.troubles.Peek(troubleKey{s, u}); ok && t.avoided() {
			t.backoff.extend()
		}
	}
}
