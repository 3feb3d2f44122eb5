package gateway

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

type protocol string

const (
	protocolConnect protocol = "connect"
	protocolHTTP    protocol = "http"
	protocolSOCKS   protocol = "socks5"
	// protocolIntercepted is a request inside an intercepted tunnel, which itself is CONNECT or SOCKS5.
	protocolIntercepted protocol = "intercepted"
)

func (p protocol) isTunnel() bool { return p == protocolConnect || p == protocolSOCKS }

// request is one tunnel or one HTTP exchange.
type request struct {
	protocol protocol
	client   *clientconn.Conn
	start    time.Time
	*canceler

	grant    *access.Grant
	selector proxyselector.Selector
	session  string // sticky id
	target   target.Target
	// interception is set for a tunnel whose client has asked for it, and for each request inside.
	interception *intercept.Tunnel

	visit visit
	// refusedBy got a ban's status for this request, which is being repeated through another exit.
	refusedBy *balancer.Candidate

	destination balancer.Destination
	userAgent   string
	selection   atomic.Pointer[balancer.Selection]
	attempts    int
	exit        atomic.Pointer[balancer.Candidate] // the upstream of the latest attempt
	// committed is set once an upstream may have received a request that cannot be repeated.
	committed atomic.Bool
	aborted   atomic.Bool // the tunnel's connections have been closed

	result         proxyerr.Result
	errorKind      string
	sent, received atomic.Int64
	flushed        struct{ sent, received int64 } // the part that is in the statistics
}

// newRequest returns a request and its context. The caller must call finish.
func newRequest(ctx context.Context, p protocol, c *clientconn.Conn) (context.Context, *request) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &request{protocol: p, client: c, start: time.Now(), canceler: &canceler{action: cancel}}
}

// overTLS reports whether the gateway itself speaks TLS to r's site.
func (r *request) overTLS() bool { return r.interception != nil && r.interception.TLSName != "" }

// admit is admitClient for a request that goes to its site. It may also wait for the site's rate limit.
func (g *Gateway) admit(ctx context.Context, r *request, hostport string) error {
	if err := g.admitClient(ctx, r, hostport); err != nil {
		return err
	}
	return g.awaitSiteRate(ctx, &r.visit, r.target)
}

// admitClient checks an authenticated request against the destination filter and the connection limits.
// It may wait for a slot of the token.
func (g *Gateway) admitClient(ctx context.Context, r *request, hostport string) (err error) {
	g.lastRequest.Touch()
	var defaultPort uint16
	if r.protocol == protocolHTTP {
		defaultPort = 80
	}
	r.target, err = target.Parse(hostport, defaultPort)
	switch {
	case err != nil:
		return proxyerr.BadRequest(err.Error())
	case r.client.OverLimit:
		return proxyerr.ErrOverloaded
	case !g.opts.AllowPrivateTargets && r.target.Private():
		return proxyerr.Forbidden("destination_ip_prohibited",
			"the target is a private address; start the gateway with --gateway-allow-private-targets to allow it")
	case r.selector.Namespace != "" && !r.grant.Enters(r.selector.Namespace):
		return proxyerr.Forbidden("http_request_denied", "the token may not use the namespace in the user name")
	}
	r.destination = balancer.DestinationOf(r.target, !r.protocol.isTunnel() && !r.overTLS())
	r.visit = g.visit(r.target, r.destination.Site)
	return g.active.add(ctx, r)
}

// record counts the outcome of a request, where nil is success. Only the first outcome counts.
func (g *Gateway) record(r *request, e *proxyerr.Error) {
	if r.result != "" {
		return
	}
	r.result = proxyerr.ResultOK
	if e != nil {
		r.result, r.errorKind = e.Result, e.Kind
	}
	g.metrics.requests.WithLabelValues(string(r.protocol), string(r.result)).Inc()
	if r.visit.site != "" && (r.result == proxyerr.ResultLimited || r.result == proxyerr.ResultNoUpstream) {
		g.countAttempt(r, nil, sitestats.NotSent, 0)
	}
}

// finish releases a request and writes its access log entry.
func (g *Gateway) finish(ctx context.Context, r *request) {
	r.cancel()
	g.active.remove(r)
	g.flushBytes(r)
	r.visit.endTurn()
	g.record(r, proxyerr.ErrCanceled)
	if r.protocol.isTunnel() && r.result == proxyerr.ResultOK && r.interception == nil {
		r.selection.Load().TunnelEnded(r.exit.Load(), r.sent.Load(), r.received.Load())
	}
	if g.opts.AccessLog {
		g.logAccess(ctx, r)
	}
}

// logAccess omits the path and the user name, which may hold secrets.
func (g *Gateway) logAccess(ctx context.Context, r *request) {
	attrs := []slog.Attr{
		slog.String("protocol", string(r.protocol)), slog.String("client", r.client.Addr.String()),
		slog.String("result", string(r.result)), slog.Int("attempts", r.attempts),
		slog.Int64("sent", r.sent.Load()), slog.Int64("received", r.received.Load()),
		slog.Duration("duration", time.Since(r.start)),
	}
	if r.grant != nil {
		attrs = append(attrs, slog.String("who", r.grant.Name))
	}
	if r.target.Host != "" {
		attrs = append(attrs, slog.String("target", r.target.String()))
	}
	if m := r.exit.Load(); m != nil {
		attrs = append(attrs, slog.String("exit", m.Name))
	}
	if r.errorKind != "" {
		attrs = append(attrs, slog.String("error", r.errorKind))
	}
	g.log.LogAttrs(ctx, slog.LevelInfo, "gateway request", attrs...)
}

func (g *Gateway) countBytes(r *request, sent, received int64) {
	r.sent.Add(sent)
	r.received.Add(received)
	g.metrics.countBytes(sent, received)
}

// explain returns the refusal for err.
func (r *request) explain(err error) *proxyerr.Error {
	if errors.Is(err, balancer.ErrNoMatch) {
		return balancer.ErrNoMatch.WithHint(username.NoMatchHint(r.selector))
	}
	return proxyerr.From(err)
}

func (r *request) keepPinned() {
	if s := r.selection.Load(); s != nil {
		s.TouchSession()
	}
}

func (r *request) route(u *upstream.Proxy, l basicauth.Login, replayable bool) upstream.Route {
	to := upstream.Route{Token: r.grant.Name, Target: r.target, Proxy: u, Login: l, Replayable: replayable}
	to.Commit = func() { r.committed.Store(true) }
	if r.overTLS() {
		to.Target = r.interception.Target
		to.TLSName = r.interception.TLSName
	}
	return to
}
