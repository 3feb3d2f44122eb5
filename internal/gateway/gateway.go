package gateway

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/closing"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

const (
	maintenanceInterval = time.Second
	busyWindow          = 10 * time.Second
)

// Gateway is a forward proxy in front of other proxies.
type Gateway struct {
	opts    Options
	metrics *metrics
	stats   *sitestats.Table

	admission   *admission.Controller
	dialer      *upstream.Dialer
	transport   *upstream.Transport
	balancer    *balancer.Balancer
	banWatch    *banwatch.Watch
	closing     *closing.Tracker
	interceptor *intercept.Server

	dispatcher *dispatcher
	tunnels    *tunnelHandler
	plain      *plainHandler

	stopping atomic.Bool
}

// New returns a Gateway. Call Run to serve clients.
func New(opts Options) *Gateway {
	g := &Gateway{opts: opts, metrics: newMetrics(opts), stats: sitestats.New()}
	limits := opts.Limits
	readLogin := loginReader(opts)

	g.admission = admission.New(admission.Options{
		MaxConnections:         limits.MaxConnections,
		MaxConnectionsPerToken: limits.MaxConnectionsPerToken,
		Tokens:                 opts.Tokens,
		Pools:                  opts.Pools,
		WakeTimeout:            limits.WakeTimeout,
		Sites:                  opts.Sites,
		SiteRate:               limits.SiteRate,
		SiteWait:               limits.SiteWait,
		TunnelWait:             limits.IdleTimeout,
		Feedback:               opts.Bans,
		Pauses:                 g.metrics.pauses,
		Logger:                 opts.Logger,
	})
	g.dialer = upstream.NewDialer(limits.AttemptTimeout, opts.Descriptors, readLogin)
	g.transport = upstream.NewTransport(g.dialer, upstream.TransportOptions{
		SiteRoots:      opts.SiteRoots,
		MaxConnections: limits.MaxConnections,
		MaxTunnelAge:   limits.MaxTunnelAge,
		Allowance:      g.admission.Allowance,
	})
	own := &prober{Dialer: g.dialer, transport: g.transport, admission: g.admission, opts: &g.opts}
	g.balancer = balancer.New(balancer.Options{
		View:           opts.View,
		MaxStale:       limits.MaxStale,
		List:           opts.List,
		ReadLogin:      readLogin,
		Bans:           opts.Bans,
		MaxSessions:    limits.MaxSessions,
		SessionTimeout: limits.SessionTimeout,
		Prober:         own,
		HealthTarget:   opts.HealthTarget,
		RequestProbe:   opts.Probe,
		Logger:         opts.Logger,
		Ejections:      g.metrics.ejections,
		Avoidances:     g.metrics.avoidances,
	})
	registerSelectionGauges(promauto.With(opts.Metrics), g.balancer)
	g.banWatch = banwatch.New(banwatch.Options{Balancer: g.balancer, Bans: g.metrics.bans, Logger: opts.Logger})
	g.closing = closing.New(closing.Options{
		View:   opts.View,
		MaxAge: limits.MaxTunnelAge,
		Closed: g.metrics.tunnelsClosed,
		Cut:    g.metrics.tunnelsCut,
	})

	g.dispatcher = &dispatcher{
		opts:      &g.opts,
		auth:      &authenticator{opts: &g.opts, balancer: g.balancer},
		admission: g.admission,
		balancer:  g.balancer,
		dialer:    g.dialer,
		transport: g.transport,
		recorder:  newRecorder(opts, g.metrics, g.stats),
	}
	g.plain = newPlainHandler(g.dispatcher, g.banWatch, own, &g.stopping)
	g.interceptor = intercept.NewServer(opts.CA, g.serverOptions(g.plain.serveIntercepted))
	g.tunnels = &tunnelHandler{dispatcher: g.dispatcher, interceptor: g.interceptor, closing: g.closing}
	return g
}

// Ready reports whether the gateway accepts clients and knows its upstreams. An empty fleet is ready.
func (g *Gateway) Ready() bool { return !g.stopping.Load() && g.balancer.Ready() }

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (g *Gateway) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	return g.balancer.SessionExit(grant, id)
}

// Busy reports whether an authenticated request arrived in the last ten seconds.
func (g *Gateway) Busy() bool { return g.dispatcher.lastRequest.Within(busyWindow) }

// Run serves l until ctx is done. It then closes l, and gives active requests and tunnels
// Limits.ShutdownGrace to finish. Shortly before that ends, tunnels are closed between requests.
func (g *Gateway) Run(ctx context.Context, l net.Listener) error {
	// Requests and background work outlive ctx by the grace period.
	base, abort := context.WithCancel(context.WithoutCancel(ctx))
	clients := clientconn.NewListener(l, clientconn.Options{
		TLS:         g.opts.TLS,
		Limit:       g.opts.Limits.MaxConnections,
		Descriptors: g.opts.Descriptors,
		Gauge:       g.metrics.connections,
		ServeSOCKS:  func(c *clientconn.Conn) { g.tunnels.serveSOCKS(base, c) },
		Closed:      g.admission.ConnClosed,
	})
	serving := g.serverOptions(g.serveHTTP)
	serving.ConnContext = clientconn.NewContext
	serving.OnIdle = clientconn.TrackIdle
	server := h1server.New(serving)

	var background sync.WaitGroup
	background.Go(func() { g.interceptor.Run(base) })
	background.Go(func() { g.balancer.Run(base) })
	background.Go(func() { g.transport.Run(base) })
	background.Go(func() { g.banWatch.Run(base) })
	background.Go(func() {
		timing.Every(base, maintenanceInterval, func() {
			g.admission.Review()
			g.closing.Review()
		})
	})
	failed := make(chan error, 1)
	background.Go(func() { failed <- server.Serve(base, clients) })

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
	g.admission.CancelAll()
	clients.CloseAll()
	background.Wait()
	return err
}
