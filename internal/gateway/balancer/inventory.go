package balancer

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// staticProvider selects list entries in a user name.
const staticProvider = v1.ListProvider

// table is an immutable list of usable upstreams.
type table struct {
	candidates   []*Candidate                // the fleet's, then the list's, each sorted by exit
	byKey        map[upstream.Key]*Candidate // the fleet's
	listed       []*Candidate                // the list's; an index of a long list would double its size
	fleet        []*v1.Proxy                 // including those that are no candidates
	absent       []*v1.Proxy                 // see Selection.Absent
	unhealthy    []*Candidate                // those of them that a probe has taken out of service
	providers    []string                    // of the candidates
	fleetUnknown bool                        // the fleet view has not loaded, or is too old
	listUnknown  bool                        // the list has not loaded, or only in part
}

// find returns the table's version of a candidate of an earlier table, or nil.
func (t *table) find(old *Candidate) *Candidate {
	if old.Listed {
		return t.entry(old.Name)
	}
	return t.byKey[old.Key]
}

// entry returns the list entry with an ID, or nil.
func (t *table) entry(id string) *Candidate {
	i, ok := slices.BinarySearchFunc(t.listed, id, func(m *Candidate, id string) int { return cmp.Compare(m.Name, id) })
	if !ok {
		return nil
	}
	return t.listed[i]
}

// LoginReader returns the login of a proxy with that secret and status.loginDigest, or nil if it is unreadable.
type LoginReader func(ref v1.SecretRef, digest string) *basicauth.Login

// inventory merges the fleet view and the upstream list into a table.
type inventory struct {
	view      View
	maxStale  atomic.Int64 // a time.Duration
	list      *proxylist.File
	readLogin LoginReader

	mu         sync.Mutex
	source     *fleetview.Snapshot // table was built from this snapshot
	table      *table
	listLoaded bool                          // table has the whole list, or there is none
	known      map[upstream.Key]*proxyHealth // includes held and unhealthy proxies, which need their logins later
}

func newInventory(opts Options, maxStale time.Duration) *inventory {
	inv := &inventory{
		view: opts.View, list: opts.List, readLogin: opts.ReadLogin,
	}
	inv.maxStale.Store(int64(maxStale))
	inv.listLoaded = inv.list == nil || inv.list.Loaded()
	inv.rebuild(inv.listCandidates(new(table)))
	return inv
}

// snapshot returns the fleet, or nil if there is no view that is recent enough.
func (inv *inventory) snapshot() *fleetview.Snapshot {
	if inv.view == nil {
		return nil
	}
	state, ok := inv.view.Current()
	tooOld := state.Stale && state.Age > time.Duration(inv.maxStale.Load())
	if !ok || tooOld {
		return nil
	}
	return state.Snapshot
}

// current returns a table that reflects every change that the view has seen.
func (inv *inventory) current() *table {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	old, latest := inv.source, inv.snapshot()
	inv.source = latest
	if old != latest && (old == nil || latest == nil || !slices.Equal(old.Proxies, latest.Proxies)) {
		inv.rebuild(inv.table.listed)
	}
	return inv.table
}

// awaitsFleet reports whether this process has yet to hear from Temporal.
func (inv *inventory) awaitsFleet() bool {
	if inv.view == nil {
		return false
	}
	state, ok := inv.view.Current()
	return !ok || state.Restored
}

// reloadList prepares the new candidates without the lock, which every request needs. Calls must not overlap.
func (inv *inventory) reloadList(ctx context.Context) {
	if inv.list == nil {
		return
	}
	changed := inv.list.Reload(ctx)
	completed := inv.list.Loaded() && inv.current().listUnknown
	if !changed && !completed {
		return
	}
	listed := inv.listCandidates(inv.current())
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.listLoaded = inv.list.Loaded()
	inv.rebuild(listed)
}

func (inv *inventory) rebuild(listed []*Candidate) {
	fleet := inv.fleetCandidates()
	inv.known = make(map[upstream.Key]*proxyHealth, len(fleet))
	var unhealthy []*Candidate
	for _, m := range fleet {
		inv.known[m.Key] = m.proxyHealth
		if m.withheld && !m.Resource.Status.Held && !m.Resource.Status.AwaitingProbe {
			unhealthy = append(unhealthy, m)
		}
	}

	fleet = slices.DeleteFunc(fleet, func(m *Candidate) bool { return m.withheld })
	sortAndHash(fleet)
	markOlderMembers(fleet)
	byKey := make(map[upstream.Key]*Candidate, len(fleet))
	for _, m := range fleet {
		byKey[m.Key] = m
	}

	candidates := slices.Concat(fleet, listed)
	inv.table = &table{
		candidates:   candidates,
		byKey:        byKey,
		unhealthy:    unhealthy,
		listed:       candidates[len(fleet):],
		providers:    providersOf(fleet, listed),
		fleetUnknown: inv.view != nil && inv.source == nil,
		listUnknown:  !inv.listLoaded,
	}
	if inv.source != nil {
		inv.table.fleet = inv.source.Proxies
	}
	for _, p := range inv.table.fleet {
		if isAbsent(p) {
			inv.table.absent = append(inv.table.absent, p)
		}
	}
}

func providersOf(fleet, listed []*Candidate) (providers []string) {
	if len(listed) > 0 {
		providers = append(providers, staticProvider)
	}
	for _, m := range fleet {
		if !slices.Contains(providers, m.Attrs.Provider) {
			providers = append(providers, m.Attrs.Provider)
		}
	}
	return providers
}

func exitIDOf(e v1.Endpoint) string { return cmp.Or(e.EgressIP, e.IP) }

func attributesOf(e v1.Endpoint) proxyselector.Attributes {
	return proxyselector.Attributes{Pool: e.Pool, Namespace: e.Namespace, Provider: e.Provider, Region: e.Region}
}

// markOlderMembers marks the older half of each Pool, whose members a rotation, a rollout or scaling down retires
// first.
func markOlderMembers(fleet []*Candidate) {
	type poolKey struct{ namespace, name string }
	pools := map[poolKey][]*Candidate{}
	for _, m := range fleet {
		if m.Attrs.Pool != "" {
			key := poolKey{m.Attrs.Namespace, m.Attrs.Pool}
			pools[key] = append(pools[key], m)
		}
	}
	byAge := func(a, b *Candidate) int { return a.Resource.Metadata.CreatedAt.Compare(b.Resource.Metadata.CreatedAt) }
	for _, members := range pools {
		slices.SortFunc(members, byAge)
		median := members[len(members)/2]
		for _, m := range members {
			m.retiresEarly = byAge(m, median) < 0
		}
	}
}

func sortAndHash(candidates []*Candidate) {
	slices.SortFunc(candidates, func(a, b *Candidate) int {
		return cmp.Or(cmp.Compare(a.ExitID, b.ExitID), cmp.Compare(a.Name, b.Name))
	})
	for _, m := range candidates {
		m.exitHash = xxhash.Sum64String(m.ExitID)
		m.nameHash = xxhash.Sum64String(m.Name)
	}
}

func (inv *inventory) fleetCandidates() (candidates []*Candidate) {
	if inv.source == nil {
		return nil
	}

	type version struct {
		ref    v1.SecretRef
		digest string
	}
	logins := map[version]*basicauth.Login{}

	for _, p := range inv.source.Proxies {
		e, usable := v1.EndpointOf(*p)
		if !p.Status.Serving() {
			continue
		}

		key := upstream.Key{
			Name: e.Namespace + "/" + e.Name, Scheme: upstream.SchemeHTTP, Addr: net.JoinHostPort(e.IP, strconv.Itoa(e.Port)),
			CreatedAt: p.Status.InstanceCreatedAt.UnixMilli(),
		}
		if p.ServesTLS() {
			key.Scheme = upstream.SchemeHTTPS
			key.Certificate = e.CertificateSHA256
		}
		if ref := p.LoginRef(); ref != nil {
			key.LoginRef = *ref
		}

		u := inv.upstream(key, e.Provider, func() *basicauth.Login {
			if key.LoginRef == (v1.SecretRef{}) {
				return new(basicauth.Login)
			}
			v := version{key.LoginRef, p.Status.LoginDigest}
			if _, read := logins[v]; !read {
				logins[v] = inv.readLogin(v.ref, v.digest)
			}
			return logins[v]
		})

		candidates = append(candidates, &Candidate{
			proxyHealth: u, Resource: p, labels: e.Labels, ExitID: exitIDOf(e), withheld: !usable,
			Attrs: attributesOf(e),
		})
	}
	return candidates
}

// listCandidates returns the list's entries, sorted. Those in the previous table keep their state.
func (inv *inventory) listCandidates(previous *table) (candidates []*Candidate) {
	if inv.list == nil {
		return nil
	}
	for _, e := range inv.list.Entries() {
		var u *proxyHealth
		if old := previous.entry(e.ID); old != nil {
			u = old.proxyHealth
		} else {
			u = &proxyHealth{Proxy: upstream.NewListEntry(e)}
		}
		candidates = append(candidates, &Candidate{
			proxyHealth: u, ExitID: e.ID, Attrs: proxyselector.Attributes{Provider: staticProvider, Region: e.Region},
			row: listRow{inv.list, e.Labels},
		})
	}
	sortAndHash(candidates)
	return candidates
}

// upstream returns the known upstream with this key, or a new one.
func (inv *inventory) upstream(key upstream.Key, provider string, firstLogin func() *basicauth.Login) *proxyHealth {
	if u := inv.known[key]; u != nil {
		return u
	}
	return &proxyHealth{Proxy: upstream.NewFleetProxy(key, provider, firstLogin())}
}

// View is the part of *fleetview.View that gives the current proxies of the fleet.
type View interface {
	Current() (fleetview.State, bool)
}
