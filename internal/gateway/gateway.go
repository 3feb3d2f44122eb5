// Package gateway is a forward proxy that spreads its clients' traffic over upstream proxies.
// It serves HTTP CONNECT, plain HTTP and SOCKS5 on one port.
//
// Each protocol's handler builds a request, passes it to admit, and then runs failover, which
// takes upstreams from the balancer. An intercepted tunnel does that for each request inside. The
// gateway never resolves or connects to a target itself, and never calls Temporal on the request path.
package gateway

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

const (
	maintenanceInterval = time.Second
	busyWindow          = 10 * time.Second
)

// Gateway is a forward proxy in front of other proxies.
type Gateway struct {
	opts      Options
	log       *slog.Logger
	metrics   *metrics
	inventory *inventory
	balancer  *balancer
	health    *siteHealth
	active    *activeRequests
	sites     *siteLimiter
	pacer     *pacing.Pacer
	banWatch  *banWatch
	stats     *sitestats.Table
	probes    *probeQueue
	checks    checkQueue
	dialer    *dialer
	closing   *tunnelClosing
	plain     *plainHTTP

	interceptor *interceptor

	lastRequest timestamp
	stopping    atomic.Bool
}

// New returns a Gateway. Call Run to serve clients.
func New(opts Options) *Gateway {
	limits, health, watch := opts.Limits, newSiteHealth(), newBanWatch()
	g := &Gateway{
		opts: opts, log: opts.Logger,
		inventory: newInventory(opts),
		balancer:  newBalancer(opts.Bans, health, watch, limits),
		health:    health,
		active:    newActiveRequests(limits.MaxConnectionsPerToken),
		sites:     newSiteLimiter(limits.SiteRate),
		pacer:     pacing.New(),
		banWatch:  watch,
		stats:     sitestats.New(),
		probes:    newProbeQueue(opts.Probe, opts.Logger),
		checks:    make(checkQueue, maxQueuedChecks),
		dialer:    newDialer(limits.AttemptTimeout),
	}
	g.metrics = newMetrics(g)
	g.closing = newTunnelClosing(opts)
	g.plain = newPlainHTTP(g)
	g.interceptor = newInterceptor(g)
	opts.Bans.OnRateLimit(g.takeRateLimit)
	return g
}

// Ready reports whether the gateway accepts clients and knows its upstreams. An empty fleet is ready.
func (g *Gateway) Ready() bool {
	if g.opts.View != nil {
		// A list alone is not enough: a rollout during a Temporal outage would then replace
		// gateways that have loaded the fleet with ones that have not.
		if _, loaded := g.opts.View.Current(); !loaded {
			return false
		}
	}
	if g.opts.List != nil && !g.opts.List.Loaded() {
		return false // a rollout must not replace gateways that have the whole list
	}
	return !g.stopping.Load() && (g.opts.List != nil || g.inventory.snapshot() != nil)
}

// Busy reports whether an authenticated request arrived in the last ten seconds.
func (g *Gateway) Busy() bool { return g.lastRequest.within(busyWindow) }

// Run serves l until ctx is done. It then closes l, and gives active requests and tunnels
// Limits.ShutdownGrace to finish. Shortly before that ends, tunnels are closed between requests.
func (g *Gateway) Run(ctx context.Context, l net.Listener) error {
	// Requests and background work outlive ctx by the grace period.
	base, abort := context.WithCancel(context.WithoutCancel(ctx))
	l = closeOnce(l)
	clients := newListener(l, g.opts, g.metrics.connections, func(c *clientConn) { g.serveSOCKS(base, c) })
	server := g.newServer(g.serveHTTP)
	server.BaseContext = func(net.Listener) context.Context { return base }
	server.ConnContext, server.ConnState = withClient, trackIdle
	var background sync.WaitGroup
	background.Go(func() { g.interceptor.run(base) })
	background.Go(func() { g.maintain(base) })
	background.Go(func() { g.probes.run(base) })
	background.Go(func() { g.runChecks(base) })
	background.Go(func() { g.probeList(base) })
	// A long list takes many seconds to load, which must not delay a revocation.
	background.Go(func() { every(base, maintenanceInterval, func() { g.inventory.reloadList(base) }) })
	failed := make(chan error, 1)
	background.Go(func() { failed <- server.Serve(clients) })

	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	g.stopping.Store(true)
	grace, cancel := context.WithTimeout(base, g.opts.Limits.ShutdownGrace)
	defer cancel()
	g.windDown(grace, server, clients)

	abort()
	g.active.each(func(r *request) { r.cancel() })
	clients.closeAll()
	background.Wait()
	g.plain.pooled.CloseIdleConnections()
	g.plain.secure.closeIdleConnections()
	return err
}

// newServer returns an HTTP server with the gateway's limits.
func (g *Gateway) newServer(handler http.HandlerFunc) *http.Server {
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: g.opts.Limits.HeaderTimeout,
		IdleTimeout:       g.opts.Limits.IdleTimeout,
		MaxHeaderBytes:    g.opts.Limits.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(g.log.Handler(), slog.LevelWarn),

		DisableGeneralOptionsHandler: true,
	}
}

// maintain does the periodic work that must stay prompt: revocations, closing tunnels, expiry and pings.
func (g *Gateway) maintain(ctx context.Context) {
	pings, nextPing := newCheckGroup(), 0
	defer pings.Wait() //nolint:errcheck // pings return no errors
	every(ctx, maintenanceInterval, func() {
		if g.opts.Tokens != nil {
			g.opts.Tokens.Look()
			g.active.cancelRevoked(g.opts.Tokens)
		}
		g.active.each(g.balancer.touchSession) // an open tunnel keeps its sticky id pinned
		g.active.each(g.recordPoolUse)         // and its Pool awake
		g.active.each(g.flushBytes)
		g.closing.review()
		g.balancer.expireSessions()
		nextPing = g.pingEjected(ctx, pings, nextPing)
	})
}

// every calls f at each interval until ctx is done.
func every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			f()
		}
	}
}

// timestamp is a time that is safe for concurrent use. The zero value is long ago.
type timestamp struct{ at atomic.Pointer[time.Time] }

func (t *timestamp) touch() { t.at.Store(new(time.Now())) }

func (t *timestamp) within(d time.Duration) bool {
	at := t.at.Load()
	return at != nil && time.Since(*at) < d
}
