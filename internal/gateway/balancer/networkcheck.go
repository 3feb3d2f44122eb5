package balancer

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// This file gets the evidence for offline.go. All the requests of a group share one check, through one exit.

const (
	// networkCheckInterval is the least time from a check that has not passed to the next.
	networkCheckInterval = 5 * time.Second
	// networkCheckTimeout limits each step of a check, including the wait for a site's turn.
	networkCheckTimeout = 5 * time.Second
	// recheckInterval is how long one connection is evidence against a host that goes on failing. The network may be
	// lost in the meantime, or the name that a check has used may leave the exit's cache.
	recheckInterval = 30 * time.Second
	// maxRecentHosts is how many of the hosts that a group has served last are remembered. One is not enough, because a
	// firewall usually covers all the hosts of a site.
	maxRecentHosts = 4
)

// recentHost is a host that a group has served.
type recentHost struct {
	destination Destination
	userAgent   string
	servedAt    time.Time
}

// newRecentHost copies its strings, which would otherwise keep the head of a request in memory.
func newRecentHost(d Destination, userAgent string) recentHost {
	d.Host = strings.Clone(d.Host)
	d.Site = strings.Clone(d.Site)
	return recentHost{destination: d, userAgent: strings.Clone(userAgent)}
}

// recordServed notes that one of the exits has served a request.
func (n *network) recordServed(d Destination, userAgent string) {
	n.recordConnection()

	var latest recentHost
	i := slices.IndexFunc(n.recentHosts, func(h recentHost) bool { return h.destination.Target == d.Target })
	if i >= 0 {
		latest = n.recentHosts[i]
		n.recentHosts = slices.Delete(n.recentHosts, i, i+1)
	} else {
		latest = newRecentHost(d, userAgent)
	}
	latest.servedAt = time.Now()
	others := n.recentHosts[:min(len(n.recentHosts), maxRecentHosts-1)]
	n.recentHosts = slices.Insert(others, 0, latest)
}

// networkCheck tests whether an exit has its network.
type networkCheck struct {
	exit          *Candidate
	testsResolver bool
	// The check contacts these in turn, until it reaches one.
	healthTarget string // may be empty
	hosts        []recentHost
}

// startNetworkCheck starts a check for a failing host, if one is due. The caller holds the lock.
func (b *Balancer) startNetworkCheck(g *group, failing Destination, d *doubt) {
	n := &g.network
	if time.Now().Before(n.nextCheck) {
		return
	}
	exit := g.exitToCheck()
	if exit == nil {
		return
	}
	n.nextCheck = time.Now().Add(networkCheckInterval)

	c := networkCheck{exit: exit, testsResolver: d.failure.Unreached.IsInDNS()}
	isEvidence := func(t target.Target) bool {
		if c.testsResolver && t.IsAddress() { // a resolver may answer at once, but with an error for every name
			return false
		}
		return !t.Private() || failing.Private() // an exit reaches its own machine and LAN without the internet
	}
	if healthTarget, err := target.Parse(b.opts.HealthTarget, 0); err == nil && isEvidence(healthTarget) {
		c.healthTarget = b.opts.HealthTarget
	}
	for _, h := range n.recentHosts {
		_, isFailing := b.doubts.Peek(doubtKeyOf(g, h.destination))
		isCrawled := time.Since(h.servedAt) < maxOffline
		if isCrawled && !isFailing && isEvidence(h.destination.Target) {
			c.hosts = append(c.hosts, h)
		}
	}
	b.checks.add(exit, func(ctx context.Context) { b.runNetworkCheck(ctx, n, c) })
}

// exitToCheck returns a candidate that is not ejected, or nil. It is the same one until a check has not passed.
func (g *group) exitToCheck() *Candidate {
	for range g.candidates {
		if m := g.candidates[g.network.checkedExit%len(g.candidates)]; !m.IsEjected() {
			return m
		}
		g.network.checkedExit++
	}
	return nil
}

func (b *Balancer) runNetworkCheck(ctx context.Context, n *network, c networkCheck) {
	if b.isSpent(c.exit) {
		return
	}
	lacksResolver := c.testsResolver && !b.resolverAnswers(ctx, c.exit)
	var hasTried, hasConnected bool
	if !lacksResolver {
		hasTried, hasConnected = b.connectElsewhere(ctx, c)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if c.testsResolver && !lacksResolver {
		n.evidence.lookups++
	}
	if hasConnected {
		n.recordConnection()
		n.nextCheck = time.Now().Add(upkeepInterval)
		return
	}
	if lacksResolver || hasTried { // with nothing to contact, a check has shown nothing
		n.atFailedCheck = n.evidence
	}
	n.nextCheck = time.Now().Add(networkCheckInterval)
	n.checkedExit++
}

// resolverAnswers asks m for a tunnel to a name that no cache has, and that does not exist (RFC 6761, section 6.4).
// Squid gives the same error for that as for a resolver that is down, but the latter takes it half a minute.
func (b *Balancer) resolverAnswers(ctx context.Context, m *Candidate) bool {
	ctx, cancel := context.WithTimeout(ctx, networkCheckTimeout)
	defer cancel()
	failure := b.opts.Prober.OpenTunnel(ctx, m.Proxy, strings.ToLower(rand.Text())+".invalid:443")
	if failure == nil { // some proxies answer 200 before they look up the name
		return true
	}
	isExitDown := failure.Fault == proxyerr.FaultUpstream
	return !isExitDown && !failure.IsTimeout() && failure.Unreached != proxyerr.NoNameServer
}

// connectElsewhere prefers the health target, which spares the sites. hasTried is false if there is nothing to
// contact, or if the sites' limits have prevented it.
func (b *Balancer) connectElsewhere(ctx context.Context, c networkCheck) (hasTried, hasConnected bool) {
	if c.healthTarget != "" {
		limited, cancel := context.WithTimeout(ctx, networkCheckTimeout)
		failure := b.opts.Prober.OpenTunnel(limited, c.exit.Proxy, c.healthTarget)
		cancel()
		if failure == nil {
			return true, true
		}
		hasTried = true
	}

	for _, h := range c.hosts {
		limited, cancel := context.WithTimeout(ctx, networkCheckTimeout)
		sent, failure := b.opts.Prober.CheckSite(limited, SiteCheck{
			Candidate: c.exit, Destination: h.destination, UserAgent: h.userAgent,
		})
		cancel()
		if sent && failure == nil {
			return true, true
		}
		hasTried = hasTried || sent
	}
	return hasTried, false
}
