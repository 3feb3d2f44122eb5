package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// replyFunc answers a tunnel request in the client's protocol.
type replyFunc func(io.Writer, *balancer.Candidate, *proxyerr.Error) error

func (g *Gateway) serveConnect(w http.ResponseWriter, req *http.Request) {
	c := clientconn.FromContext(req.Context())
	var err error
	if _, c.Pending, err = relay.Hijack(w); err != nil {
		panic(http.ErrAbortHandler)
	}
	// The tunnel outlives this handler, and a half-close by the client, which both cancel req's context.
	ctx, r := newRequest(context.WithoutCancel(req.Context()), protocolConnect, c)
	if err := g.authenticateHTTP(r, req); err != nil {
		g.refuseTunnel(ctx, r, err, replyConnect)
		return
	}
	g.serveTunnel(ctx, r, req.RequestURI, replyConnect)
}

func (g *Gateway) serveSOCKS(ctx context.Context, c *clientconn.Conn) {
	ctx, r := newRequest(ctx, protocolSOCKS, c)
	_ = c.SetDeadline(r.start.Add(g.opts.Limits.HeaderTimeout))
	authErr := g.authenticate(r, basicauth.Login{})
	hostport, err := socks5.Accept(c, authErr == nil, func(user, password string) bool {
		authErr = g.authenticate(r, basicauth.Login{User: user, Password: password})
		return authErr == nil
	})
	if err != nil { // Accept has sent the refusal
		if authErr == nil {
			authErr = proxyerr.BadRequest("invalid SOCKS5 handshake")
		}
		g.record(r, proxyerr.From(authErr))
		g.finish(ctx, r)
		c.CloseGracefully()
		return
	}
	_ = c.SetDeadline(time.Time{})
	g.serveTunnel(ctx, r, hostport, replySOCKS)
}

// serveTunnel opens a tunnel for an authenticated request, and relays it in the background. Unless the
// tunnel is intercepted, the client is told of success only after an upstream has connected to the target.
func (g *Gateway) serveTunnel(ctx context.Context, r *request, hostport string, reply replyFunc) {
	if r.interception != nil {
		g.openIntercepted(ctx, r, hostport, reply)
		return
	}
	first := byte('H') // of "HTTP/1.1"
	if r.protocol == protocolSOCKS {
		first = socks5.Version
	}
	watch := r.client.WatchHangUp(first, r.cancel)
	server, early, err := g.dialTunnel(ctx, r, hostport)
	out, whole := watch.Stop(), reply
	reply = func(_ io.Writer, m *balancer.Candidate, e *proxyerr.Error) error { return whole(out, m, e) }
	if err != nil {
		g.refuseTunnel(ctx, r, err, reply)
		return
	}
	g.record(r, nil)
	g.relayTunnel(r, server, early, reply) //nolint:contextcheck // r.cancel ends the tunnel
}

func (g *Gateway) dialTunnel(
	ctx context.Context, r *request, hostport string,
) (server net.Conn, early []byte, err error) {
	if err := g.admit(ctx, r, hostport); err != nil {
		return nil, nil, err
	}
	start := time.Now()
	var dialed time.Time
	err = g.failover(ctx, r, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) (err error) {
		dialed = time.Now()
		server, early, err = g.dialer.Tunnel(ctx, u, l, r.target.String())
		return err
	})
	if err == nil {
		r.visit.turn.Answer()
		g.countAttempt(r, r.exit.Load(), sitestats.OK, time.Since(dialed))
		g.metrics.connectSeconds.Observe(time.Since(start).Seconds())
	}
	return server, early, err
}

func (g *Gateway) refuseTunnel(ctx context.Context, r *request, err error, reply replyFunc) {
	e := r.explain(err)
	g.record(r, e)
	g.finish(ctx, r)
	_ = r.client.SetWriteDeadline(time.Now().Add(g.opts.Limits.HeaderTimeout))
	_ = reply(r.client, nil, e)
	r.client.CloseGracefully()
}
