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

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

const (
	maintenanceInterval = time.Second
	busyWindow          = 10 * time.Second
)

// Gateway is a forward proxy in front of other proxies.
type Gateway struct {
	opts        Options
	log         *slog.Logger
	metrics     *metrics
	balancer    *balancer.Balancer
	active      *activeRequests
	sites       *siteLimiter
	pacer       *pacing.Pacer
	banWatch    *banWatch
	stats       *sitestats.Table
	dialer      *upstream.Dialer
	transport   *upstream.Transport
	comparisons chan *comparison
	closing     *tunnelClosing
	plain       *plainHTTP

	interceptor *intercept.Server

	lastRequest timing.Stamp
	stopping    atomic.Bool
}

// New returns a Gateway. Call Run to serve clients.
func New(opts Options) *Gateway {
	limits, watch := opts.Limits, newBanWatch()
	g := &Gateway{
		opts: opts, log: opts.Logger,
		active:      newActiveRequests(limits.MaxConnectionsPerToken),
		sites:       newSiteLimiter(limits.SiteRate),
		pacer:       pacing.New(),
		banWatch:    watch,
		stats:       sitestats.New(),
		dialer:      upstream.NewDialer(limits.AttemptTimeout, loginReader(opts)),
		comparisons: make(chan *comparison, 256),
	}
	g.metrics = newMetrics(g)
	g.transport = upstream.NewTransport(g.dialer, upstream.TransportOptions{
		SiteRoots: opts.SiteRoots, MaxConnections: limits.MaxConnections, MaxTunnelAge: limits.MaxTunnelAge,
	})
	g.balancer = balancer.New(balancer.Options{
		View: opts.View, MaxStale: limits.MaxStale, List: opts.List, ReadLogin: g.dialer.ReadLogin, Bans: opts.Bans,
		MaxSessions: limits.MaxSessions, SessionTimeout: limits.SessionTimeout,
		Prober: prober{g.dialer, g}, HealthTarget: opts.HealthTarget, RequestProbe: opts.Probe,
		Logger: opts.Logger, Ejections: g.metrics.ejections, Avoidances: g.metrics.avoidances,
	})
	g.closing = newTunnelClosing(opts)
	g.plain = newPlainHTTP(g)
	g.interceptor = intercept.NewServer(opts.CA, g.newServer(func(w http.ResponseWriter, req *http.Request) {
		g.plain.serve(w, req, protocolIntercepted, intercept.FromContext(req.Context()).Client, g.admitIntercepted)
	}))
	opts.Bans.OnRateLimit(g.takeRateLimit)
	return g
}

// Busy reports whether an authenticated request arrived in the last ten seconds.
func (g *Gateway) Busy() bool { return g.lastRequest.Within(busyWindow) }

// Run serves l until ctx is done. It then closes l, and gives active requests and tunnels
// Limits.ShutdownGrace to finish. Shortly before that ends, tunnels are closed between requests.
func (g *Gateway) Run(ctx context.Context, l net.Listener) error {
	// Requests and background work outlive ctx by the grace period.
	base, abort := context.WithCancel(context.WithoutCancel(ctx))
	clients := clientconn.NewListener(l, clientconn.Options{
		TLS: g.opts.TLS, Limit: g.opts.Limits.MaxConnections, Gauge: g.metrics.connections,
		ServeSOCKS: func(c *clientconn.Conn) { g.serveSOCKS(base, c) }, Closed: g.active.slots.forget,
	})
	server := g.newServer(g.serveHTTP)
	server.BaseContext = func(net.Listener) context.Context { return base }
	server.ConnContext, server.ConnState = clientconn.NewContext, clientconn.TrackIdle
	var background sync.WaitGroup
	background.Go(func() { g.interceptor.Run(base) })
	background.Go(func() { g.maintain(base) })
	background.Go(func() { g.balancer.Run(base) })
	background.Go(func() { g.runComparisons(base) })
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
	clients.CloseAll()
	background.Wait()
	g.transport.Close()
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
	timing.Every(ctx, maintenanceInterval, func() {
		if g.opts.Tokens != nil {
			g.opts.Tokens.Look()
			g.active.cancelRevoked(g.opts.Tokens)
		}
		g.active.each((*request).keepPinned) // an open tunnel keeps its sticky id pinned
		g.active.each(g.recordPoolUse)       // and its Pool awake
		g.active.each(g.flushBytes)
		g.closing.review()
	})
}

// Ready reports whether the gateway accepts clients and knows its upstreams. An empty fleet is ready.
func (g *Gateway) Ready() bool { return !g.stopping.Load() && g.balancer.Ready() }

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (g *Gateway) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	return g.balancer.SessionExit(grant, id)
}
