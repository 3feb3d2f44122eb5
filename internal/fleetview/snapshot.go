package fleetview

import (
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

// State is a Snapshot with its freshness at the time of reading.
type State struct {
	*Snapshot
	Age   time.Duration
	Stale bool // the latest refresh failed or is overdue
}

// Snapshot is the fleet at one point in time. It is shared and must not be modified.
type Snapshot struct {
	Seq      int64       // increases with each snapshot of a View
	At       time.Time   // start of the refresh that produced it
	Proxies  []*v1.Proxy // in every phase
	Restored bool        // it was saved by an earlier process, and has only what a gateway needs

	revision       int64 // of the listing
	overlayVersion int64
	refreshFailed  bool // a later refresh failed

	// These are built on first use. A process whose clients do not use discovery saves their memory.
	endpoints func() []v1.Endpoint
	index     func() map[string]*v1.Proxy
}

// Endpoints returns the reachable proxies, including unhealthy ones.
func (s *Snapshot) Endpoints() []v1.Endpoint {
	if s.endpoints == nil {
		return nil
	}
	return s.endpoints()
}

// Lookup finds a proxy by namespace/name or, if it is serving or draining, by ip:port. Held proxies
// are included. It returns nil if there is no match.
func (s *Snapshot) Lookup(key string) *v1.Proxy { return s.index()[canonicalAddress(key)] }

// HealthyMembers counts the proxies of a Pool that discovery lists by default.
func (s *Snapshot) HealthyMembers(pool v1.Metadata) (n int) {
	endpoints := s.Endpoints()
	for i := range endpoints {
		if e := &endpoints[i]; e.Healthy && e.Pool == pool.Name && e.Namespace == pool.Namespace {
			n++
		}
	}
	return n
}

func buildIndex(proxies []*v1.Proxy) map[string]*v1.Proxy {
	index := make(map[string]*v1.Proxy, 2*len(proxies))
	for _, p := range proxies {
		index[p.Metadata.Namespace+"/"+p.Metadata.Name] = p
		if p.Status.Serving() || p.Status.Draining() {
			e, _ := v1.ReachableOf(*p)
			index[canonicalAddress(net.JoinHostPort(e.IP, strconv.Itoa(e.Port)))] = p
		}
	}
	return index
}

// canonicalAddress normalises an ip:port and returns any other string unchanged.
func canonicalAddress(s string) string {
	if addr, err := netip.ParseAddrPort(s); err == nil {
		return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String()
	}
	return s
}

// latest returns a snapshot with every write recorded so far, or nil before the first
// refresh. Rebuilding on read lets a burst of writes share one rebuild.
func (v *View) latest() *Snapshot {
	version := v.overlay.version.Load()
	if last := v.snapshot.Load(); last == nil || last.overlayVersion >= version {
		return last
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if last := v.snapshot.Load(); last.overlayVersion < version {
		v.publish(last.At, last.refreshFailed)
	}
	return v.snapshot.Load()
}

// publish builds a snapshot from the listing and the overlay. The caller holds v.mu.
func (v *View) publish(at time.Time, refreshFailed bool) {
	merged, version := v.overlay.merge(v.listing)
	var next Snapshot
	if last := v.snapshot.Load(); last != nil {
		next = *last
	}
	if merged.Revision == 0 || merged.Revision != next.revision {
		next.revision = merged.Revision
		next.Proxies = merged.Proxies
		next.endpoints = sync.OnceValue(func() []v1.Endpoint { return discovery.Endpoints(merged.Proxies) })
		next.index = sync.OnceValue(func() map[string]*v1.Proxy { return buildIndex(merged.Proxies) })
	}
	next.Restored = v.restored
	next.Seq++
	next.At = at
	next.overlayVersion = version
	next.refreshFailed = refreshFailed
	v.snapshot.Store(&next)
}
