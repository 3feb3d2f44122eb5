package gateway

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// staticProvider selects list entries in a user name.
const staticProvider = "static"

// member is an upstream with its attributes in one table.
type member struct {
	*upstream
	proxy    *v1.Proxy // nil for a list entry
	attrs    proxyselector.Attributes
	labels   map[string]string
	row      listRow
	exit     string // the egress IP as bans know it, or the list entry's ID
	withheld bool   // held, unhealthy or not probed yet
	// exitHash and nameHash are the inputs of rendezvous hashing.
	exitHash, nameHash uint64
}

// listRow holds the labels of a list entry, which follow stricter rules than those of the fleet.
type listRow struct {
	list   *proxylist.File // nil for a proxy of the fleet
	labels *proxylist.Labels
}

func (m *member) visibleTo(grant *access.Grant) bool {
	if m.row.list != nil {
		return m.row.list.Allows(grant, m.row.labels)
	}
	return grant.Sees(m.attrs.Namespace, m.labels)
}

// table is an immutable list of usable upstreams.
type table struct {
	members      []*member               // the fleet's, then the list's, each sorted by exit
	byKey        map[upstreamKey]*member // the fleet's
	listed       []*member               // the list's; an index of a long list would double its size
	fleetUnknown bool                    // the fleet view has not loaded, or is too old
}

// find returns the table's version of a member of an earlier table, or nil.
func (t *table) find(old *member) *member {
	if old.listed {
		return t.entry(old.name)
	}
	return t.byKey[old.upstreamKey]
}

// entry returns the list entry with an ID, or nil.
func (t *table) entry(id string) *member {
	i, ok := slices.BinarySearchFunc(t.listed, id, func(m *member, id string) int { return cmp.Compare(m.name, id) })
	if !ok {
		return nil
	}
	return t.listed[i]
}

// inventory merges the fleet view and the upstream list into a table.
type inventory struct {
	view        View
	maxStale    time.Duration
	list        *proxylist.File
	readSecret  func(v1.SecretRef) (user, password string, err error)
	log         *slog.Logger
	secretError rate.Sometimes

	mu     sync.Mutex
	source *fleetview.Snapshot // table was built from this snapshot
	table  *table
	known  map[upstreamKey]*upstream // includes held and unhealthy proxies, which need their logins later
}

func newInventory(opts Options) *inventory {
	inv := &inventory{
		view: opts.View, maxStale: opts.Limits.MaxStale, list: opts.List, readSecret: opts.ReadLogin, log: opts.Logger,
		secretError: rate.Sometimes{Interval: time.Minute},
	}
	inv.rebuild(inv.listMembers(new(table)))
	return inv
}

// snapshot returns the fleet, or nil if there is no view that is recent enough.
func (inv *inventory) snapshot() *fleetview.Snapshot {
	if inv.view == nil {
		return nil
	}
	state, ok := inv.view.Current()
	if !ok || state.Stale && state.Age > inv.maxStale {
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

// reloadList prepares the new members without the lock, which every request needs. Calls must not overlap.
func (inv *inventory) reloadList(ctx context.Context) {
	if inv.list == nil || !inv.list.Reload(ctx) {
		return
	}
	listed := inv.listMembers(inv.current())
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.rebuild(listed)
}

func (inv *inventory) rebuild(listed []*member) {
	fleet := inv.fleetMembers()
	inv.known = make(map[upstreamKey]*upstream, len(fleet))
	for _, m := range fleet {
		inv.known[m.upstreamKey] = m.upstream
	}
	fleet = slices.DeleteFunc(fleet, func(m *member) bool { return m.withheld })
	sortAndHash(fleet)
	byKey := make(map[upstreamKey]*member, len(fleet))
	for _, m := range fleet {
		byKey[m.upstreamKey] = m
	}
	members := slices.Concat(fleet, listed)
	inv.table = &table{
		members: members, byKey: byKey, listed: members[len(fleet):], fleetUnknown: inv.view != nil && inv.source == nil,
	}
}

func sortAndHash(members []*member) {
	slices.SortFunc(members, func(a, b *member) int {
		return cmp.Or(cmp.Compare(a.exit, b.exit), cmp.Compare(a.name, b.name))
	})
	for _, m := range members {
		m.exitHash, m.nameHash = xxhash.Sum64String(m.exit), xxhash.Sum64String(m.name)
	}
}

func (inv *inventory) fleetMembers() (members []*member) {
	if inv.source == nil {
		return nil
	}
	logins := map[v1.SecretRef]*login{{}: {}} // the zero SecretRef has an empty login
	for _, p := range inv.source.Proxies {
		e, usable := v1.EndpointOf(*p)
		if !p.Status.Serving() {
			continue
		}
		key := upstreamKey{
			name: e.Namespace + "/" + e.Name, scheme: schemeHTTP, addr: net.JoinHostPort(e.IP, strconv.Itoa(e.Port)),
			createdAt: p.Status.InstanceCreatedAt.UnixMilli(),
		}
		if p.ServesTLS() {
			key.scheme, key.certificate = schemeHTTPS, e.CertificateSHA256
		}
		if ref := p.LoginRef(); ref != nil {
			key.loginRef = *ref
		}
		u := inv.upstream(key, func() *login {
			if _, read := logins[key.loginRef]; !read {
				logins[key.loginRef] = inv.readLogin(key.loginRef)
			}
			return logins[key.loginRef]
		})
		members = append(members, &member{
			upstream: u, proxy: p, labels: e.Labels, exit: cmp.Or(e.EgressIP, e.IP), withheld: !usable,
			attrs: proxyselector.Attributes{Pool: e.Pool, Namespace: e.Namespace, Provider: e.Provider, Region: e.Region},
		})
	}
	return members
}

// listMembers returns the list's entries, sorted. Those in the previous table keep their state.
func (inv *inventory) listMembers(previous *table) (members []*member) {
	if inv.list == nil {
		return nil
	}
	for _, e := range inv.list.Entries() {
		var u *upstream
		if old := previous.entry(e.ID); old != nil {
			u = old.upstream
		} else {
			u = &upstream{upstreamKey: upstreamKey{name: e.ID, scheme: e.Scheme, addr: e.Addr}, listed: true}
			u.login.Store(&login{e.User, e.Password})
		}
		members = append(members, &member{
			upstream: u, exit: e.ID, attrs: proxyselector.Attributes{Provider: staticProvider, Region: e.Region},
			row: listRow{inv.list, e.Labels},
		})
	}
	sortAndHash(members)
	return members
}

// upstream returns the known upstream with this key, or a new one.
func (inv *inventory) upstream(key upstreamKey, firstLogin func() *login) *upstream {
	if u := inv.known[key]; u != nil {
		return u
	}
	u := &upstream{upstreamKey: key}
	if key.scheme == schemeHTTPS {
		u.pinned = certpin.Config(key.certificate)
	}
	u.login.Store(firstLogin())
	return u
}

// readLogin returns nil if the secret is unreadable.
func (inv *inventory) readLogin(ref v1.SecretRef) *login {
	user, password, err := inv.readSecret(ref)
	if err != nil {
		inv.secretError.Do(func() { inv.log.Error("cannot read an upstream login", slog.String("error", err.Error())) })
		return nil
	}
	return &login{user, password}
}
