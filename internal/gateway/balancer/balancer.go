package balancer

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

const (
	// maxSites bounds the hosts whose rotation and latest success are remembered. They are half of
	// Limits.MaxSites, within this range.
	minSites, maxSites = 1_000, 10_000
	// upkeepInterval is the time between two rounds of background work.
	upkeepInterval = time.Second
)

// Options configures a Balancer.
type Options struct {
	View      View            // nil without Temporal
	List      *proxylist.File // nil without an upstream list
	ReadLogin LoginReader
	Bans      *feedback.Store

	// ExitRule, if set, returns the rule of a host if that has exits, or else nil.
	ExitRule func(host string) *siterule.Rule
	Ledger   *budget.Ledger // may be nil

	Prober Prober
	// HealthTarget, if set, is the host:port to which list entries are probed, and the network of exits is checked.
	HealthTarget string
	// RequestProbe, if set, asks the fleet for a health check of a proxy.
	RequestProbe func(ctx context.Context, namespace, name string) error

	Logger                *slog.Logger
	Ejections, Avoidances prometheus.Counter
}

// Limits are the settings that can change while a Balancer runs.
type Limits struct {
	MaxSites       int           // that the gateway remembers
	MaxStale       time.Duration // age at which Options.View is no longer used
	MaxSessions    int
	SessionTimeout time.Duration
}

// Prober makes the connections with which a Balancer tests its upstreams.
type Prober interface {
	// Ping fails unless the proxy itself responds.
	Ping(context.Context, *upstream.Proxy) error
	// IsSilent reports whether the proxy has stopped responding, rather than refusing connections.
	IsSilent(context.Context, *upstream.Proxy) bool
	// OpenTunnel opens a tunnel to a host that is not a site, such as the health target, and closes it.
	OpenTunnel(ctx context.Context, u *upstream.Proxy, hostport string) *proxyerr.Error
	// CheckSite contacts a site, unless the site's limits prevent that.
	CheckSite(context.Context, SiteCheck) (sent bool, failure *proxyerr.Error)
}

// Balancer chooses upstreams: round robin over exits, or by sticky id. It is safe for concurrent use.
type Balancer struct {
	opts      Options
	inventory *inventory
	health    *siteHealth
	checks    checkQueue
	probes    *probeQueue
	outages   atomic.Uint64 // the current outageCount

	mu       sync.Mutex
	table    *table   // the table from which groups were filled
	spent    []string // the providers that they leave out
	groups   *lru.Cache[groupKey, *group]
	cursors  *lru.Cache[cursorKey, *int]
	doubts   *lru.Cache[doubtKey, *doubt]
	sessions *sessionTable
}

// New returns a Balancer. Call Run to keep it up to date.
func New(opts Options, limits Limits) *Balancer {
	return &Balancer{
		opts:      opts,
		inventory: newInventory(opts, limits.MaxStale),
		health:    newSiteHealth(),
		checks:    make(checkQueue, maxQueuedChecks),
		probes:    newProbeQueue(opts.RequestProbe, opts.Logger),
		groups:    lru.New[groupKey, *group](maxGroups),
		cursors:   lru.New[cursorKey, *int](maxSites),
		doubts:    lru.New[doubtKey, *doubt](maxDoubts),
		sessions:  newSessionTable(limits.MaxSessions, limits.SessionTimeout),
	}
}

// SetLimits applies at once, except that a lower MaxSessions removes sticky ids only as new ones arrive.
func (b *Balancer) SetLimits(l Limits) {
	b.inventory.maxStale.Store(int64(l.MaxStale))
	hosts := min(max(l.MaxSites/2, minSites), maxSites)
	b.health.resize(hosts)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions.limit = l.MaxSessions
	b.sessions.timeout = l.SessionTimeout
	b.cursors.Resize(hosts)
}

// Run checks upstreams, reloads the list and expires sticky ids, until ctx is done.
func (b *Balancer) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { b.probes.run(ctx) })
	background.Go(func() { b.runChecks(ctx) })
	background.Go(func() { b.probeList(ctx) })
	background.Go(func() { // a long list takes many seconds to load
		b.inventory.reloadList(ctx)
		timing.Every(ctx, upkeepInterval, func() { b.inventory.reloadList(ctx) })
	})

	pings := newCheckGroup()
	defer pings.Wait() //nolint:errcheck // pings return no errors
	var nextEjected, nextUnhealthy int
	timing.Every(ctx, upkeepInterval, func() {
		b.expireSessions()
		awaited := b.awaitedGroups()
		nextEjected = b.pingEjected(ctx, pings, awaited, nextEjected)
		nextUnhealthy = b.pingUnhealthy(ctx, pings, awaited, nextUnhealthy)
	})
}

// Ready reports whether the upstreams are known. An empty fleet is ready.
func (b *Balancer) Ready() bool {
	if b.opts.View != nil {
		// A list alone is not enough: a rollout during a Temporal outage would then replace
		// gateways that have loaded the fleet with ones that have not.
		if _, loaded := b.opts.View.Current(); !loaded {
			return false
		}
	}
	if !b.HasList() {
		return false // a rollout must not replace gateways that have the whole list
	}
	return b.opts.List != nil || b.inventory.snapshot() != nil
}

// HasList reports whether the whole list is in use, or there is none.
func (b *Balancer) HasList() bool { return !b.inventory.current().listUnknown }

// Candidates returns every upstream that may get requests, ejected or not. The result must not be changed.
func (b *Balancer) Candidates() []*Candidate { return b.inventory.current().candidates }

// IsInUse reports whether u is a candidate.
func (b *Balancer) IsInUse(u *upstream.Proxy) bool {
	t := b.inventory.current()
	if u.Listed {
		return t.entry(u.Name) != nil
	}
	return t.byKey[u.Key] != nil
}

// MatchesAny reports whether a selector matches an upstream that a token may use.
func (b *Balancer) MatchesAny(s proxyselector.Selector, grant *access.Grant) bool {
	return slices.ContainsFunc(b.Candidates(), func(m *Candidate) bool {
		return s.Matches(m.Attrs) && m.VisibleTo(grant)
	})
}

// Ban reports m's exit as banned by a domain.
func (b *Balancer) Ban(m *Candidate, domain string) {
	if m.Resource == nil {
		b.opts.Bans.BanStatic(m.Name, domain)
		return
	}
	b.opts.Bans.Take(feedback.ReportOf(*m.Resource, domain, v1.ReportBanned, time.Now()))
}
