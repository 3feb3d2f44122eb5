package gateway

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/closing"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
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
	opts     Options // except for its Settings
	settings *liveSettings
	metrics  *metrics
	stats    *sitestats.Table
	requests *requestlog.Log

	admission   *admission.Controller
	dialer      *upstream.Dialer
	transport   *upstream.Transport
	balancer    *balancer.Balancer
	banWatch    *banwatch.Watch
	robots      *robotsguard.Guard
	robotsCache *robots.Cache
	closing     *closing.Tracker
	extender    *closing.Extender
	interceptor *intercept.Server
	server      *h1server.Server

	dispatcher *dispatcher
	tunnels    *tunnelHandler
	plain      *plainHandler
	routes     http.Handler // set by Run

	clients  atomic.Pointer[clientconn.Listener] // set by Run
	newRuns  chan acceptedRun
	leaving  chan struct{} // closed when Run stops accepting
	stopping atomic.Bool
	replaced chan struct{} // closed by HandOver
}

// New returns a Gateway. Call Run to serve clients.
func New(opts Options) *Gateway {
	if opts.Ledger == nil {
		opts.Ledger = budget.NewLedger(budget.Options{Writer: rand.Text(), Logger: opts.Logger, Metrics: opts.Metrics})
	}
	g := &Gateway{
		opts: opts, settings: new(liveSettings), metrics: newMetrics(opts), stats: sitestats.New(),
		requests: requestlog.New(), replaced: make(chan struct{}),
		newRuns: make(chan acceptedRun), leaving: make(chan struct{}),
	}
	readLogin := loginReader(opts)
	g.robotsCache = robots.NewCache()
	g.robots = robotsguard.New(g.robotsCache, opts.robotsSettings())

	g.admission = admission.New(admission.Options{
		Tokens:     opts.Tokens,
		Pools:      opts.Pools,
		Ledger:     opts.Ledger,
		Pacer:      opts.Peers.Pacer(),
		CrawlDelay: g.robotsCache.Delay,
		Feedback:   opts.Bans,
		Pauses:     g.metrics.pauses,
		Logger:     opts.Logger,
	}, opts.admissionSettings())
	opts.Peers.OnPause(g.admission.TakePeersPause)
	g.dialer = upstream.NewDialer(opts.Limits.AttemptTimeout, opts.Descriptors, readLogin)
	g.dialer.Meter = opts.Ledger
	g.dialer.Filter = opts.AllowPrivateTargets
	g.transport = upstream.NewTransport(g.dialer, g.admission.Allowance, g.metrics.spares)
	own := &prober{Dialer: g.dialer, transport: g.transport, admission: g.admission, opts: &g.opts, settings: g.settings}
	g.balancer = balancer.New(balancer.Options{
		View:         opts.View,
		List:         opts.List,
		ReadLogin:    firstLoginReader(opts, readLogin),
		Bans:         opts.Bans,
		ExitRule:     g.admission.ExitRule,
		Ledger:       opts.Ledger,
		Prober:       own,
		HealthTarget: opts.HealthTarget,
		RequestProbe: opts.Probe,
		Logger:       opts.Logger,
		Ejections:    g.metrics.ejections,
		Avoidances:   g.metrics.avoidances,
	}, opts.Limits.balancerLimits())
	registerSelectionGauges(promauto.With(opts.Metrics), g.balancer)
	g.registerCrawlMetrics(promauto.With(opts.Metrics))
	g.banWatch = banwatch.New(banwatch.Options{Balancer: g.balancer, Bans: g.metrics.bans, Logger: opts.Logger})
	g.closing = closing.New(closing.Options{
		View:   opts.View,
		Closed: g.metrics.tunnelsClosed,
		Cut:    g.metrics.tunnelsCut,
	})
	g.extender = closing.NewExtender(closing.ExtenderOptions{
		View:     opts.View,
		Tunnels:  g.closing,
		Requests: g.admission,
		Extend:   opts.ExtendDrain,
		Logger:   opts.Logger,
	})

	g.dispatcher = &dispatcher{
		opts:      &g.opts,
		settings:  g.settings,
		auth:      &authenticator{opts: &g.opts, settings: g.settings, balancer: g.balancer, runGrant: access.ForRun(nil)},
		admission: g.admission,
		balancer:  g.balancer,
		dialer:    g.dialer,
		transport: g.transport,
		recorder:  newRecorder(opts, g.metrics, g.stats, g.requests),
		prober:    own,

		robots:       g.robots,
		robotsCache:  g.robotsCache,
		robotsReader: robots.NewReader(),

		robotsDeadEnds: robots.NewDeadEnds(),
	}
	g.plain = newPlainHandler(g.dispatcher, g.banWatch, &g.stopping)
	g.interceptor = intercept.NewServer(h1server.Options{
		Handler: http.HandlerFunc(g.plain.serveIntercepted),
		Logger:  opts.Logger,
		OnMalformed: func(ctx context.Context, status int, problem error) {
			g.dispatcher.reject(ctx, protocolIntercepted, intercept.FromContext(ctx).Client, malformedRequest(status, problem))
		},
	})
	g.tunnels = &tunnelHandler{dispatcher: g.dispatcher, interceptor: g.interceptor, closing: g.closing}
	g.server = h1server.New(h1server.Options{
		Handler:     http.HandlerFunc(g.serveHTTP),
		Logger:      opts.Logger,
		ConnContext: clientconn.NewContext,
		IsTrusted:   clientconn.IsOfRun,
		OnIdle:      clientconn.TrackIdle,
		OnMalformed: func(ctx context.Context, status int, problem error) {
			g.dispatcher.reject(ctx, protocolHTTP, clientconn.FromContext(ctx), malformedRequest(status, problem))
		},
	})
	g.Reconfigure(opts.Settings)
	return g
}

// Ready reports whether the gateway accepts clients, knows its upstreams and has heard from its peers. An empty fleet
// is ready.
func (g *Gateway) Ready() bool {
	return !g.stopping.Load() && g.balancer.Ready() && g.opts.Peers.IsReady()
}

// HasList reports whether the whole list of upstreams is in use, or there is none.
func (g *Gateway) HasList() bool { return g.balancer.HasList() }

// SessionExit returns the exit that last served a token's sticky id. egressIP is empty for a list entry.
func (g *Gateway) SessionExit(grant *access.Grant, id string) (exit, egressIP string, ok bool) {
	return g.balancer.SessionExit(grant, id)
}

// Busy reports whether an authenticated request arrived, or a run waited for an exit, in the last ten seconds. The
// gateway is also busy while a long response flows through a member, whose drain it must then learn of in time.
func (g *Gateway) Busy() bool {
	return g.dispatcher.lastRequest.Within(busyWindow) || g.extender.HasResponses()
}

// isInUse is an upstream.InUseFunc.
func (g *Gateway) isInUse(token string, u *upstream.Proxy) bool {
	needsNoToken := g.opts.Tokens == nil || token == g.dispatcher.auth.runGrant.Name
	hasToken := needsNoToken || g.opts.Tokens.Named(token) != nil
	return hasToken && g.balancer.IsInUse(u)
}

// Run serves l until ctx is done. It then closes l, and gives active requests and tunnels Limits.ShutdownGrace to
// finish. After HandOver, it also returns once the last client has left.
//
// routes, if not nil, serves the gateway's own paths under /v1/.
func (g *Gateway) Run(ctx context.Context, l net.Listener, routes http.Handler) error {
	g.routes = routes
	// Requests and background work outlive ctx by the grace period.
	base, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	clients := clientconn.NewListener(l, clientconn.Options{
		TLS:         g.opts.TLS,
		Limit:       func() int { return g.settings.limits().MaxConnections },
		Descriptors: g.opts.Descriptors,
		Gauge:       g.metrics.connections,
		ServeSOCKS:  func(c *clientconn.Conn) { g.tunnels.serveSOCKS(base, c) },
		Rejected:    func(c *clientconn.Conn, e *proxyerr.Error) { g.dispatcher.reject(base, protocolHTTP, c, e) },
		Closed:      g.admission.ConnClosed,
	})
	g.clients.Store(clients)

	var background sync.WaitGroup
	background.Go(func() { g.interceptor.Run(base) })
	background.Go(func() { g.balancer.Run(base) })
	background.Go(func() { g.transport.Run(base, g.isInUse) })
	background.Go(func() { g.banWatch.Run(base) })
	background.Go(func() { g.extender.Run(base) })
	background.Go(func() { g.robots.Run(base) })
	background.Go(func() { g.opts.Peers.Run(base) })
	background.Go(func() { g.opts.Directory.Run(base) })
	background.Go(func() {
		timing.Every(base, maintenanceInterval, func() {
			g.admission.Review()
			g.closing.Review()
		})
	})
	var serveErr error
	accepting := make(chan struct{})
	go func() {
		defer close(accepting)
		serveErr = g.server.Serve(base, clients)
	}()
	var acceptingRuns sync.WaitGroup
	acceptingRuns.Go(func() { g.acceptRuns(base, clients) })

	var err error
	select {
	case <-ctx.Done():
	case <-g.replaced:
	case <-accepting:
		err = serveErr
	}
	g.stopping.Store(true)
	g.opts.Peers.Leave()
	close(g.leaving)
	_ = clients.Close()
	<-accepting // a connection that has just been accepted must count as a client
	acceptingRuns.Wait()
	if g.isReplaced() {
		g.outlastClients(ctx, clients)
	}
	g.windDown(base, clients)

	abort(errShutDown)
	g.admission.CancelAll()
	clients.CloseAll()
	background.Wait()
	return err
}
