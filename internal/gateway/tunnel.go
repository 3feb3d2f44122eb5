package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/closing"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// tunnelHandler serves CONNECT and SOCKS5.
type tunnelHandler struct {
	*dispatcher
	interceptor *intercept.Server
	closing     *closing.Tracker
}

func (h *tunnelHandler) serveConnect(w http.ResponseWriter, req *http.Request) {
	c := clientconn.FromContext(req.Context())
	_, early, err := relay.Hijack(w)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	c.Pending = early
	// The tunnel outlives this handler, and a half-close by the client, which both cancel req's context.
	ctx, r := h.begin(context.WithoutCancel(req.Context()), protocolConnect, c)
	r.requested = req.RequestURI
	r.failOnPause = asksToFailOnPause(req)
	r.namesExit = asksToNameExit(req)
	r.mayBeIncidental = namesBrowser(req)
	header := req.Header.Get("Proxy-Authorization")
	r.identity, err = h.auth.fromHeader(c, header)
	h.recorder.noteLogin(r, req, err)
	switch {
	case err != nil:
		h.refuse(ctx, r, c, err)
	case r.name.Intercept:
		h.openIntercepted(ctx, r, req.RequestURI, basicauth.Parse(header))
	default:
		h.open(ctx, r, req.RequestURI)
	}
}

func (h *tunnelHandler) serveSOCKS(ctx context.Context, c *clientconn.Conn) {
	ctx, r := h.begin(ctx, protocolSOCKS, c)
	_ = c.SetDeadline(r.start.Add(h.settings.headerTimeout(c)))
	var l basicauth.Login
	var authErr error
	authenticate := func(user, password string) bool {
		l = basicauth.Login{User: user, Password: password}
		r.identity, authErr = h.auth.fromSOCKS(c, l)
		return authErr == nil
	}
	needsNoLogin := authenticate("", "")
	hostport, err := socks5.Accept(c, needsNoLogin, authenticate)
	if err != nil { // Accept has sent the refusal
		if authErr == nil {
			authErr = proxyerr.BadRequest("invalid SOCKS5 handshake")
		}
		h.failed(ctx, r, proxyerr.From(authErr))
		h.finish(ctx, r)
		c.CloseGracefully()
		return
	}
	_ = c.SetDeadline(time.Time{})
	if r.name.Intercept {
		h.openIntercepted(ctx, r, hostport, l)
	} else {
		h.open(ctx, r, hostport)
	}
}

// openIntercepted accepts a tunnel without contacting an upstream. r ends once the tunnel is known to
// carry HTTP, while the client's connection keeps its slot.
func (h *tunnelHandler) openIntercepted(ctx context.Context, r *request, hostport string, l basicauth.Login) {
	err := h.admit(ctx, r, hostport)
	if err == nil {
		err = h.interceptor.Check(r.client, r.destination.Target)
	}
	if err != nil {
		h.refuse(ctx, r, r.client, err)
		return
	}

	tunnel := &intercept.Tunnel{
		Client: r.client, Login: l, Target: r.destination.Target, FailOnPause: r.failOnPause, MayBeSpare: r.mayBeIncidental,
	}
	var exit *balancer.Candidate
	if r.namesExit && r.staysOnExit {
		exit, _ = h.selection(r, "").Next() // the first request reports any failure
	}
	accept := func() error { return r.reply(r.client, exit, nil) }

	run := r.client.Run
	if run != nil {
		run.UnderWay.Add(1) // beyond the end of r
		defer run.UnderWay.Add(-1)
	}

	h.interceptor.Open(ctx, tunnel, accept, func(failure *proxyerr.Error) {
		if failure == intercept.ErrAbandoned {
			run.CountAbandoned(r.site.Current().Name)
		}
		if failure != nil {
			h.failed(ctx, r, r.explain(failure))
		} else {
			h.opened(r)
		}
		h.finish(ctx, r)
	})
	if run != nil && h.interceptor.AwaitAbandoned(tunnel) {
		run.CountAbandoned(r.site.Current().Name)
		run.Record(new(r.resultOfUnusedTunnel()))
	}
}

// open connects an authenticated request to its target, and only then tells the client of success.
func (h *tunnelHandler) open(ctx context.Context, r *request, hostport string) {
	watch := r.client.WatchHangUp(r.protocol.firstReplyByte(), r.ticket.Cancel)
	server, early, err := h.dial(ctx, r, hostport)
	out := watch.Stop()
	if err != nil {
		h.refuse(ctx, r, out, err)
		return
	}
	h.opened(r)
	h.startRelay(r, out, server, early) //nolint:contextcheck // the ticket's Cancel ends the tunnel
}

// dial returns the connection to the target, and what the target sent with the upstream's response.
func (h *tunnelHandler) dial(
	ctx context.Context, r *request, hostport string,
) (server net.Conn, early []byte, err error) {
	if err := h.admit(ctx, r, hostport); err != nil {
		return nil, nil, err
	}
	if err := h.checkRobotsTunnel(ctx, r); err != nil {
		return nil, nil, err
	}

	start := time.Now()
	var dialed time.Time
	selection := h.selection(r, "")
	err = h.failover(ctx, r, selection, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) (err error) {
		h.transport.MakeRoom(r.grant.Name, u)
		dialed = time.Now()
		server, early, err = h.transport.Tunnel(ctx, u, l, r.grant.Name, r.destination.Target)
		return err
	})
	if err != nil {
		return nil, nil, err
	}

	r.ticket.Answered()
	if r.site.Rule.Sign {
		h.noteUnsigned(r, v1.UnsignedTunnel)
	}
	r.answer = attempt{exit: r.ticket.Exit(), outcome: sitestats.OK, latency: time.Since(dialed)}
	h.recorder.metrics.connectSeconds.Observe(time.Since(start).Seconds())
	return server, early, nil
}

// startRelay writes the reply to out, and relays the tunnel in the background.
func (h *tunnelHandler) startRelay(r *request, out io.Writer, server net.Conn, early []byte) {
	c := r.client
	abort := func() {
		c.Abort()
		_ = server.Close()
	}
	// The context in which the tunnel was dialled would keep the HTTP server's state alive.
	ctx, cancel := context.WithCancel(context.Background())
	releaseDialContext := r.ticket.OnCancel(func() {
		cancel()
		go abort() // closing TLS can block
	})
	releaseDialContext()

	err := r.reply(out, r.ticket.Exit(), nil)
	if err == nil && len(early) > 0 {
		_, err = c.Write(early)
		h.recorder.countBytes(r, 0, int64(len(early)))
	}
	if err != nil {
		abort()
	}

	gate := r.ticket.NewGate(ctx, func() { h.recorder.countLaterRequest(r) })
	tunnel := relay.Tunnel{
		IdleTimeout:      h.settings.limits().IdleTimeout,
		HalfCloseTimeout: h.settings.limits().HalfCloseTimeout,
		ShowsCuts:        true,
		Count: func(sent, received int64) {
			h.recorder.countBytes(r, sent, received)
			if received > 0 {
				gate.NoteReceived()
			}
		},
	}
	closer, start := tunnel.Prepare(c.Conn, server, c.Pending)
	c.Pending = nil
	c.NoteRelayed(closer)
	r.closer.Store(closer)
	closer.SetGate(tunnelGate{Gate: gate, dispatcher: h.dispatcher, request: r})
	untrack := h.closing.Track(closing.Tunnel{Closer: closer, Ticket: r.ticket, Gate: gate, Client: c})
	start(func() {
		r.ticket.OnCancel(cancel) // nothing is left to abort
		untrack()
		gate.NoteClosed()
		// A tunnel that a rule or the network has cut does not show whether its exit reaches the site.
		if r.ticket.Refusal() == nil && !relay.IsLost(server) {
			sent, received := r.sent.Load(), r.received.Load()
			r.ticket.Selection().TunnelEnded(r.ticket.Exit(), sent, received)
			if sent > 0 && received == 0 {
				h.recorder.countEmptyTunnel(r)
			}
		}
		h.finish(ctx, r)
		c.Forget()
	})
}

// tunnelGate is the relay.Gate of a tunnel.
type tunnelGate struct {
	*admission.Gate
	dispatcher *dispatcher
	request    *request
}

// AwaitTurn ends a tunnel that was spared robots.txt, if its client turns out to speak HTTPS. A web server that hangs
// up on the gateway looks like a database, and must not lose its rules by that.
func (g tunnelGate) AwaitTurn(kind relay.DataKind) bool {
	if g.request.robotsPass.IsNotHTTP && g.request.closer.Load().CarriesHTTPS() {
		g.dispatcher.robots.NoteHTTPS(g.request.origin())
		return false
	}
	return g.Gate.AwaitTurn(kind)
}

func (g tunnelGate) Dropped(isFirst bool) { g.dispatcher.recorder.countDropped(g.request, isFirst) }

// refuse ends r, and writes the reply to out.
func (h *tunnelHandler) refuse(ctx context.Context, r *request, out io.Writer, err error) {
	e := r.explain(err)
	h.failed(ctx, r, e)
	h.finish(ctx, r)
	_ = r.client.SetWriteDeadline(time.Now().Add(h.settings.headerTimeout(r.client)))
	_ = r.reply(out, nil, e)
	r.client.CloseGracefully()
}
