// Package robotsguard refuses the requests and tunnels that a site's robots.txt disallows. It decides when a file is
// fetched and who waits for it. Package robots parses and keeps the files, and the caller's Fetcher gets them.
package robotsguard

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
)

// The cache's size follows gateway.maxConnections, which by default follows the memory limit at 64 KiB for each.
const (
	cacheBytesPerConnection = 4 << 10
	maxCacheBytes           = 32 << 20
)

const advice = "set robots: ignore for the site in gateway.sites if its owner permits that"

// Fetcher gets a robots.txt through the exits of one client. Its methods may be called from another goroutine, and
// after the client's request has ended.
type Fetcher interface {
	// AwaitExit returns once there is an exit for Fetch.
	AwaitExit(ctx context.Context) error
	// Fetch is a robots.FetchFunc.
	Fetch(ctx context.Context, agent string) (*robots.File, error)
}

// Request is an admitted request or tunnel, for a site whose rule obeys robots.txt.
type Request struct {
	Origin    robots.Origin
	Requester robots.Requester
	Fetcher   Fetcher
	// FailOnPause is set if the client would rather be refused than wait for a failed fetch to be repeated.
	FailOnPause bool
	// AddWait is called after the request has waited for its file.
	AddWait func(since time.Time)
}

// Settings can change while a Guard runs.
type Settings struct {
	InUse          bool          // some rule obeys robots.txt
	Agent          string        // the product token that selects a group; empty for *
	MaxConnections int           // the gateway's limit, which decides the size of the cache
	MaxWait        time.Duration // for a failed fetch to be repeated
}

// Guard is safe for concurrent use.
type Guard struct {
	cache    *robots.Cache
	settings atomic.Pointer[Settings]

	renewals chan Request // open tunnels whose file is due
	renewing sync.Map     // the origins of those tunnels
}

// New returns a Guard that keeps its files in cache. Call Run to renew those of open tunnels.
func New(cache *robots.Cache, s Settings) *Guard {
	g := &Guard{cache: cache, renewals: make(chan Request, maxPendingRenewals)}
	g.Configure(s)
	return g
}

// Configure applies new settings. Calls must not overlap.
func (g *Guard) Configure(s Settings) {
	g.settings.Store(&s)
	connections := min(s.MaxConnections, maxCacheBytes/cacheBytesPerConnection)
	g.cache.Configure(s.Agent, connections*cacheBytesPerConnection)
	if !s.InUse {
		g.cache.Clear()
	}
}

// InUse reports whether some rule obeys robots.txt.
func (g *Guard) InUse() bool { return g.settings.Load().InUse }

// CheckPage returns the refusal for a request that the gateway can read, or nil.
func (g *Guard) CheckPage(ctx context.Context, r Request, pathAndQuery string) error {
	if robots.IsFile(pathAndQuery) {
		return nil
	}
	file, err := g.awaitFile(ctx, r)
	if err != nil {
		return err
	}
	if line := file.Refusal(pathAndQuery); line != "" {
		return g.disallowed(r, "this URL", line)
	}
	return nil
}

// CheckTunnel returns the refusal for an admitted tunnel that is relayed, or nil.
func (g *Guard) CheckTunnel(ctx context.Context, r Request) error {
	file, err := g.awaitFile(ctx, r)
	if err != nil {
		return err
	}
	if line := file.TotalRefusal(); line != "" {
		return g.disallowed(r, "every page", line)
	}
	return nil
}

func (g *Guard) disallowed(r Request, what, line string) error {
	agent := cmp.Or(g.settings.Load().Agent, "*")
	return proxyerr.Refused(v1.RuleRobots, fmt.Sprintf("%s%s disallows %s for %s (%s); leave it out of the crawl, or %s",
		r.Origin, robots.Path, what, agent, line, advice))
}

// awaitFile returns the file that applies to r, or the error for r's client.
//
// After a failure, a request waits for the next try rather than failing at once. Many crawlers ignore Retry-After, and
// would otherwise use up the retries of their whole queue in the seconds that follow one 500.
func (g *Guard) awaitFile(ctx context.Context, r Request) (*robots.File, error) {
	status := g.cache.Lookup(r.Origin, r.Requester)
	if status.File != nil && !status.Due {
		return status.File, nil
	}
	defer r.AddWait(time.Now())
	if !status.Due {
		wait := time.Until(status.NextFetch)
		if status.Failure.Forbidden || r.FailOnPause || wait > g.settings.Load().MaxWait {
			return nil, unreachable(r, status)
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
		return nil, unreachable(r, status)
	}
	return status.File, nil
}

// load fetches r's file, or waits for the fetch that is under way.
func (g *Guard) load(ctx context.Context, r Request) (robots.Status, error) {
	// A client that has no exit, or must wait for a Pool, does so alone. Inside the load it would hold up the others.
	if err := r.Fetcher.AwaitExit(ctx); err != nil {
		return robots.Status{}, err
	}
	return g.cache.Load(ctx, r.Origin, r.Requester, r.Fetcher.Fetch)
}

// unreachable returns the error for a request whose site has not given its file.
//
// RFC 9309, section 2.3.1.4, disallows everything then. But that may be over in seconds, and crawlers drop a URL for
// good after a 403. So this is a 503, which names no rule.
func unreachable(r Request, status robots.Status) *proxyerr.Error {
	problem := fmt.Sprintf("%s%s cannot be fetched, so no page is allowed: %s",
		r.Origin, robots.Path, status.Failure.Reason)
	if status.Failure.Forbidden {
		return proxyerr.Refused(v1.RuleRobots, problem+"; allow that target, or "+advice)
	}
	return &proxyerr.Error{
		Status: http.StatusServiceUnavailable, Result: proxyerr.ResultLimited, Kind: "destination_unavailable",
		Details: problem + "; retry, or " + advice, RetryAfter: max(time.Until(status.NextFetch), time.Second),
	}
}
