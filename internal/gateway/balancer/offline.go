package balancer

import (
	"net/netip"
	"time"
	"unique"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// This file tells a host that has vanished, or rejects us, from exits that answer but have lost their own network, as
// those on the gateway's machine do when that is offline. In both cases, an exit finds no name or no route.
//
// The host is to blame if it fails, the exits then reach something else, and it fails again. Both failures are needed:
// after the first alone, the network may have just returned, and before the second alone, it may have just gone. In
// between, the host is in doubt, and its requests wait. A sequential crawler then sends nothing that could succeed, so
// the balancer gets the evidence itself (networkcheck.go).
//
// Two failures of the exits' resolver are misjudged. If it answers but cannot resolve anything, Squid reports that
// exactly as a vanished name, so the host is blamed for as long as the name that the check uses stays in a cache. If it
// is silent, and Squid waits for it longer than attemptTimeout, a tunnel times out and fails after its attempts.

const (
	// maxOffline is how long exits can be taken to have lost their network, after their last success and after a host's
	// first failure.
	maxOffline = 10 * time.Minute
	// trialInterval is the time between two attempts at a host in doubt, however many requests wait for it. Exits may
	// have nothing else to reach, and only such an attempt then shows that they are back.
	trialInterval = 5 * time.Second
	// maxDoubts bounds the failing hosts that are remembered.
	maxDoubts = 10_000
)

// evidence counts the signs that a group's exits have their network. Unlike times, two counts always have an order.
type evidence struct {
	connections uint64 // served requests, and checks that have reached a host
	lookups     uint64 // checks that a resolver has answered
}

// isNewerThan reports whether the exits have shown since earlier that they are not the cause of a failure. A
// connection does not show that their resolver works, because its name may have come from a cache.
func (e evidence) isNewerThan(earlier evidence, failure *proxyerr.Error) bool {
	if failure.Unreached.IsInDNS() && e.lookups <= earlier.lookups {
		return false
	}
	return e.connections > earlier.connections
}

// network is what a group knows about the network of its exits. The balancer's lock guards it.
type network struct {
	evidence      evidence
	atFailedCheck evidence  // as of the latest check that has failed
	connectedAt   time.Time // when evidence.connections last grew
	seemsOffline  bool      // NoteOffline has reported an attempt since then

	recentHosts []recentHost // the latest first
	nextCheck   time.Time
	checkedExit int // an index of the group's candidates, modulo their number
}

func (n *network) recordConnection() {
	n.evidence.connections++
	n.connectedAt = time.Now()
	n.seemsOffline = false
}

type doubtKey struct {
	group unique.Handle[groupKey]
	host  scope
}

// doubt is the record of a host for which a group's exits have found no name or no route. It lasts until they serve
// that host again.
type doubt struct {
	since     time.Time
	evidence  evidence        // as of since
	failure   *proxyerr.Error // the latest
	nextTrial time.Time
}

func doubtKeyOf(g *group, d Destination) doubtKey { return doubtKey{g.handle, d.scopes[0]} }

// isExpired reports whether the host is to blame, whatever the evidence.
func (d *doubt) isExpired(g *group) bool {
	return time.Since(g.servedAt) >= maxOffline || time.Since(d.since) >= maxOffline
}

// blamesHost reports whether the host is the cause of a failure, given the evidence from before that attempt.
func (d *doubt) blamesHost(g *group, before evidence, failure *proxyerr.Error) bool {
	if d.isExpired(g) {
		return true
	}
	return before.isNewerThan(d.evidence, failure) && before.isNewerThan(g.network.atFailedCheck, failure)
}

// NoteOffline follows Failed. It reports whether m may have failed the attempt because it has lost its network.
//
// A host that has never been reached comes into doubt only while another is, so that the dead links of a broad crawl
// cost no wait and no check.
func (sel *Selection) NoteOffline(m *Candidate, failure *proxyerr.Error) (mayBeExitsFault bool) {
	if !mayBeOffline(m.Addr, failure) {
		return false
	}
	b := sel.balancer
	wasReached := b.health.hasReachedHost(sel.Destination)
	b.mu.Lock()
	defer b.mu.Unlock()
	g := sel.group

	if d, isKnown := b.doubts.Get(doubtKeyOf(g, sel.Destination)); isKnown {
		mayBeExitsFault = !d.blamesHost(g, sel.evidenceBeforeAttempt, failure)
	} else {
		isRecent := time.Since(g.servedAt) < maxOffline
		isInOutage := g.network.seemsOffline || sel.seemedOfflineBeforeAttempt
		mayBeExitsFault = isRecent && (wasReached || isInOutage)
	}
	if mayBeExitsFault {
		g.network.seemsOffline = true
		sel.offline = append(sel.offline, m)
	}
	return mayBeExitsFault
}

// mayBeOffline reports whether the exit at a host and port could fail in this way because it has lost its network.
func mayBeOffline(exitAddr string, failure *proxyerr.Error) bool {
	if failure.Unreached.IsInDNS() {
		return true
	}
	if failure.Unreached != proxyerr.NoRoute && !failure.LacksNetwork {
		return false
	}
	// An exit that has answered from a public address has a route to the internet.
	address, err := netip.ParseAddrPort(exitAddr)
	isPublic := err == nil && address.Addr().IsGlobalUnicast() && !address.Addr().IsPrivate()
	return !isPublic
}

// DoubtHost follows the last attempt of a request that has failed with failure. It puts the request's host in doubt,
// if NoteOffline has reported an attempt and no working exit has failed another.
func (sel *Selection) DoubtHost(failure *proxyerr.Error) {
	if len(sel.offline) == 0 || sel.DeniedExit != nil || !sel.triedOnlyExitsThatAreDown() {
		return
	}
	b := sel.balancer
	t := b.inventory.current()
	b.mu.Lock()
	defer b.mu.Unlock()
	g, _ := b.group(t, sel)
	if g == nil {
		return
	}

	key := doubtKeyOf(g, sel.Destination)
	d, isKnown := b.doubts.Get(key)
	if !isKnown {
		d = &doubt{since: time.Now(), evidence: g.network.evidence, nextTrial: time.Now().Add(trialInterval)}
		b.doubts.Add(key, d)
	}
	d.failure = failure
	if !d.blamesHost(g, g.network.evidence, failure) {
		b.startNetworkCheck(g, sel.Destination, d)
	}
}

// WatchNetwork precedes the first attempt of a request, also after StartOver. It returns the latest failure of the
// request's host if that is in doubt, and the request must wait. Otherwise it returns nil. While it is called each
// second, the exits' network is checked.
func (sel *Selection) WatchNetwork() *proxyerr.Error {
	if sel.IsRetry() || sel.isTrial { // it is about to be sent again, and has been let through already
		return nil
	}
	b := sel.balancer
	t := b.inventory.current()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.doubts.Len() == 0 {
		return nil
	}
	g, _ := b.group(t, sel)
	if g == nil || g.allEjected() { // the request has another reason to wait, or to be refused
		return nil
	}
	d, isKnown := b.doubts.Get(doubtKeyOf(g, sel.Destination))
	if !isKnown || d.isExpired(g) {
		return nil
	}

	if d.blamesHost(g, g.network.evidence, d.failure) {
		if time.Since(g.network.connectedAt) >= recheckInterval {
			b.startNetworkCheck(g, sel.Destination, d)
		}
		return nil
	}
	b.startNetworkCheck(g, sel.Destination, d)
	if time.Now().Before(d.nextTrial) {
		return d.failure
	}
	d.nextTrial = time.Now().Add(trialInterval)
	sel.isTrial = true
	return nil
}

// HasFailedTrial reports whether the request was let through to a host in doubt, which is still in doubt.
func (sel *Selection) HasFailedTrial() bool { return sel.isTrial && len(sel.offline) > 0 }
