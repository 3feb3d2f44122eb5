package balancer

import (
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// SavedSessions holds the sticky ids. It is stored, so its fields and theirs must keep their meaning.
type SavedSessions struct {
	Upstreams []savedUpstream `json:"upstreams,omitempty"`
	Selectors []savedSelector `json:"selectors,omitempty"`
	Sessions  []savedSession  `json:"sessions,omitempty"` // of each token, the least recently used first
}

// savedUpstream is an upstream.Key. For a list entry it has only the ID, which does not reveal the login.
type savedUpstream struct {
	Name        string       `json:"name"`
	Listed      bool         `json:"listed,omitempty"`
	Scheme      string       `json:"scheme,omitempty"`
	Addr        string       `json:"addr,omitempty"`
	CreatedAt   int64        `json:"createdAt,omitempty"`
	LoginRef    v1.SecretRef `json:"loginRef,omitzero"`
	Certificate string       `json:"certificate,omitempty"`
}

type savedSelector struct {
	Pool      string `json:"pool,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Provider  string `json:"provider,omitempty"`
	Region    string `json:"region,omitempty"`
}

type savedSession struct {
	Token  string     `json:"token"` // its name
	ID     uint64     `json:"id"`    // the hash of the sticky id
	UsedAt int64      `json:"usedAt"`
	Exit   int        `json:"exit"` // an index of Upstreams
	Pins   []savedPin `json:"pins"`
}

// savedPin has indexes of Selectors and Upstreams.
type savedPin struct {
	Selector int  `json:"selector"`
	Upstream int  `json:"upstream"`
	Narrowed bool `json:"narrowed,omitempty"`
}

// indexer numbers the distinct values that it is given.
type indexer[T comparable] struct {
	values  []T
	indexes map[T]int
}

func (x *indexer[T]) index(value T) int {
	i, known := x.indexes[value]
	if !known {
		i = len(x.values)
		x.values = append(x.values, value)
		x.indexes[value] = i
	}
	return i
}

func saveUpstream(m *Candidate) savedUpstream {
	if m.Listed {
		return savedUpstream{Name: m.Name, Listed: true}
	}
	return savedUpstream{
		Name: m.Name, Scheme: m.Scheme, Addr: m.Addr, CreatedAt: m.CreatedAt, LoginRef: m.LoginRef,
		Certificate: m.Certificate,
	}
}

// restore returns the table's candidate for u. If there is none, u may yet return or be loaded, so a placeholder
// keeps the pin.
func (u savedUpstream) restore(t *table) *Candidate {
	key := upstream.Key{
		Name: u.Name, Scheme: u.Scheme, Addr: u.Addr, CreatedAt: u.CreatedAt, LoginRef: u.LoginRef,
		Certificate: u.Certificate,
	}
	placeholder := &Candidate{
		proxyHealth: &proxyHealth{Proxy: &upstream.Proxy{Key: key, Listed: u.Listed}}, isPlaceholder: true,
	}
	if u.Listed {
		placeholder.ExitID = u.Name
	}
	if m := t.find(placeholder); m != nil {
		return m
	}
	return placeholder
}

// SaveSessions returns the sticky ids that have been used since a given time.
func (b *Balancer) SaveSessions(since time.Time) (saved SavedSessions) {
	upstreams := indexer[savedUpstream]{indexes: map[savedUpstream]int{}}
	selectors := indexer[savedSelector]{indexes: map[savedSelector]int{}}

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, token := range slices.Sorted(maps.Keys(b.sessions.byToken)) {
		own := b.sessions.byToken[token]
		ids := own.Keys()
		for i, s := range own.Values() {
			if s.usedAt.Before(since) {
				continue
			}

			next := savedSession{Token: token, ID: ids[i], UsedAt: s.usedAt.Unix()}
			for _, p := range s.pins {
				if p.candidate != nil {
					selector := selectors.index(savedSelector(p.selector))
					next.Pins = append(next.Pins, savedPin{selector, upstreams.index(saveUpstream(p.candidate)), p.narrowed})
				}
			}
			if len(next.Pins) == 0 {
				continue
			}

			next.Exit = next.Pins[len(next.Pins)-1].Upstream
			if s.exit != nil {
				next.Exit = upstreams.index(saveUpstream(s.exit))
			}
			saved.Sessions = append(saved.Sessions, next)
		}
	}

	saved.Upstreams = upstreams.values
	saved.Selectors = selectors.values
	return saved
}

// IsValid reports whether every index is in range.
func (saved SavedSessions) IsValid() bool {
	within := func(i, length int) bool { return 0 <= i && i < length }
	for _, s := range saved.Sessions {
		if !within(s.Exit, len(saved.Upstreams)) {
			return false
		}
		for _, p := range s.Pins {
			if !within(p.Selector, len(saved.Selectors)) || !within(p.Upstream, len(saved.Upstreams)) {
				return false
			}
		}
	}
	return true
}

// RestoreSessions adds valid sticky ids. A pin that b already has stays, because its client has used it since.
func (b *Balancer) RestoreSessions(saved SavedSessions) {
	t := b.inventory.current()
	candidates := make([]*Candidate, len(saved.Upstreams))
	for i, u := range saved.Upstreams {
		candidates[i] = u.restore(t)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, old := range saved.Sessions {
		usedAt := time.Unix(old.UsedAt, 0)
		if time.Since(usedAt) >= b.sessions.timeout {
			continue
		}

		key := sessionKey{old.Token, old.ID}
		s := b.sessions.peek(key)
		if s == nil {
			s = b.sessions.use(key)
			s.usedAt = usedAt
			s.since = usedAt
		}

		// A report against a placeholder for a fleet proxy would lack that proxy's identity.
		exit := candidates[old.Exit]
		if s.exit == nil && (exit.Listed || !exit.isPlaceholder) {
			s.exit = exit
		}

		for _, savedPin := range old.Pins {
			p := s.pinFor(proxyselector.Selector(saved.Selectors[savedPin.Selector]), savedPin.Narrowed)
			if p.candidate == nil {
				p.candidate = candidates[savedPin.Upstream]
			}
		}
	}
}
