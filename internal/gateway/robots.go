package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// The cache's size follows gateway.maxConnections, which by default follows the memory limit at 64 KiB for each.
const (
	robotsBytesPerConnection = 4 << 10
	maxRobotsBytes           = 32 << 20
)

// maxPendingRenewals is how many origins one review can pass to run. The others get their turn a second later.
const maxPendingRenewals = 256

// maxOverdue is how long a tunnel stays open while its file cannot be renewed. Under a Crawl-delay that is longer than
// gateway.siteWait, a busy tunnel takes every turn itself, and would follow the old file for ever.
const maxOverdue = 10 * time.Minute

const robotsAdvice = "set robots: ignore for the site in gateway.sites if its owner permits that"

// robotsGuard applies robots.txt to the requests for sites whose rule obeys it.
type robotsGuard struct {
	*dispatcher
	cache  *robots.Cache
	reader *robots.Reader
	prober *prober

	inUse    atomic.Bool   // some rule obeys robots.txt
	renewals chan *request // open tunnels whose file is due
	renewing sync.Map      // the origins of those tunnels
}

func newRobotsGuard(d *dispatcher, cache *robots.Cache) *robotsGuard {
	g := &robotsGuard{
		dispatcher: d, cache: cache, reader: robots.NewReader(), renewals: make(chan *request, maxPendingRenewals),
		prober: &prober{Dialer: d.dialer, transport: d.transport, admission: d.admission, opts: d.opts, settings: d.settings},
	}
	d.reviewRobots = g.reviewTunnel
	return g
}

func (g *robotsGuard) configure(s Settings) {
	inUse := false
	for _, rule := range s.Sites {
		inUse = inUse || rule.ObeysRobots
	}
	g.inUse.Store(inUse)
	connections := min(s.Limits.MaxConnections, maxRobotsBytes/robotsBytesPerConnection)
	g.cache.Configure(s.Agent, connections*robotsBytesPerConnection)
	if !inUse {
		g.cache.Clear()
	}
}

// checkRequest returns the refusal for an admitted request that the gateway can read, or nil.
func (g *robotsGuard) checkRequest(r *request, req *http.Request) error {
	if !r.site.Rule.ObeysRobots {
		return nil
	}
	pathAndQuery := relay.PathAndQuery(req)
	if robots.IsFile(pathAndQuery) {
		return nil
	}
	file, err := g.awaitFile(req.Context(), r)
	if err != nil {
		return err
	}
	if line := file.Refusal(pathAndQuery); line != "" {
		return g.disallowed(r, "this URL", line)
	}
	return nil
}

// checkTunnel returns the refusal for an admitted tunnel that is relayed, or nil.
func (g *robotsGuard) checkTunnel(ctx context.Context, r *request) error {
	if !r.site.Rule.ObeysRobots {
		return nil
	}
	file, err := g.awaitFile(ctx, r)
	if err != nil {
		return err
	}
	if line := file.TotalRefusal(); line != "" {
		return g.disallowed(r, "every page", line)
	}
	return nil
}

func (g *robotsGuard) disallowed(r *request, what, line string) error {
	agent := cmp.Or(g.settings.Load().Agent, "*")
	return proxyerr.Refused(v1.RuleRobots, fmt.Sprintf("%s%s disallows %s for %s (%s); leave it out of the crawl, or %s",
		r.origin(), robots.Path, what, agent, line, robotsAdvice))
}

// origin returns whose robots.txt applies to r. A relayed tunnel does not show its scheme, so its port decides.
func (r *request) origin() robots.Origin {
	origin := robots.Origin{Target: r.destination.Target, TLS: r.overTLS()}
	if r.protocol.isTunnel() {
		origin.TLS = origin.Port != httpPort
	}
	return origin
}

func (r *request) requester() robots.Requester {
	return robots.Requester(fmt.Sprintf("%q %v %t", r.grant.Name, r.name.Selector, r.failOnPause))
}

// awaitFile returns the file that applies to r, or the error for r's client.
//
// After a failure, a request waits for the next try rather than failing at once. Many crawlers ignore Retry-After, and
// would otherwise use up the retries of their whole queue in the seconds that follow one 500.
func (g *robotsGuard) awaitFile(ctx context.Context, r *request) (*robots.File, error) {
	status := g.cache.Lookup(r.origin(), r.requester())
	if status.File != nil && !status.Due {
		return status.File, nil
	}
	defer r.addWait(time.Now())
	if !status.Due {
		wait := time.Until(status.NextFetch)
		if status.Failure.Forbidden || r.failOnPause || wait > g.settings.limits().SiteWait {
			return nil, unreachableRobots(r, status)
		}
		if err := sleep.For(ctx, wait); err != nil {
			return nil, err
		}
	}
	status, err := g.load(ctx, r)
	if err != nil {
		return nil, err
	}
	if status.File == nil {
		return nil, unreachableRobots(r, status)
	}
	return status.File, nil
}

// load fetches r's file, or waits for the fetch that is under way. It uses only those fields of r that do not change.
func (g *robotsGuard) load(ctx context.Context, r *request) (robots.Status, error) {
	// A client that has no exit, or must wait for a Pool, does so alone. Inside the load it would hold up the others.
	if err := g.awaitOwnExit(ctx, r); err != nil {
		return robots.Status{}, err
	}
	return g.cache.Load(ctx, r.origin(), r.requester(), func(ctx context.Context, agent string) (*robots.File, error) {
		return g.fetch(ctx, r, agent)
	})
}

// unreachableRobots returns the error for a request whose site has not given its file.
//
// RFC 9309, section 2.3.1.4, disallows everything then. But that may be over in seconds, and crawlers drop a URL for
// good after a 403. So this is a 503, which names no rule.
func unreachableRobots(r *request, status robots.Status) *proxyerr.Error {
	origin := r.origin()
	problem := fmt.Sprintf("%s%s cannot be fetched, so no page is allowed: %s",
		origin, robots.Path, status.Failure.Reason)
	if status.Failure.Forbidden {
		return proxyerr.Refused(v1.RuleRobots, problem+"; allow that target, or "+robotsAdvice)
	}
	return &proxyerr.Error{
		Status: http.StatusServiceUnavailable, Result: proxyerr.ResultLimited, Kind: "destination_unavailable",
		Details: problem + "; retry, or " + robotsAdvice, RetryAfter: max(time.Until(status.NextFetch), time.Second),
	}
}

// reviewTunnel closes r if it is an open tunnel that would now be refused, and otherwise keeps its file in the cache,
// where the pacer finds the delay. It is called each second for every request, and must not block.
func (g *robotsGuard) reviewTunnel(r *request) {
	if !g.inUse.Load() {
		return
	}
	isRelayed := r.protocol.isTunnel() && r.ticket.Exit() != nil
	if !isRelayed || !r.site.Current().Rule.ObeysRobots {
		return
	}
	status := g.cache.Lookup(r.origin(), r.requester())
	switch {
	case status.File != nil && time.Since(status.NextFetch) > maxOverdue:
		r.ticket.Cancel()
	case status.Due:
		g.requestRenewal(r)
	case status.File == nil, status.File.TotalRefusal() != "":
		r.ticket.Cancel()
	}
}

func (g *robotsGuard) requestRenewal(r *request) {
	_, isPending := g.renewing.LoadOrStore(r.origin(), true)
	if isPending {
		return
	}
	select {
	case g.renewals <- r:
	default:
		g.renewing.Delete(r.origin())
	}
}

// run fetches the files of open tunnels until ctx is done.
func (g *robotsGuard) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-g.renewals:
			running.Go(func() { g.renew(ctx, r) })
		}
	}
}

func (g *robotsGuard) renew(ctx context.Context, r *request) {
	defer g.renewing.Delete(r.origin())
	if _, err := g.load(ctx, r); err != nil {
		_ = sleep.For(ctx, robots.RetryInterval) // the error is not cached, so each review would try again
	}
}
