package gateway

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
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
	client   *clientConn
	start    time.Time
	*canceler

	grant    *access.Grant
	selector proxyselector.Selector
	session  string // sticky id
	target   target.Target
	// interception is set for a tunnel whose client has asked for it, and for each request inside.
	interception *interception

	visit visit
	// refusedBy got a ban's status for this request, which is being repeated through another exit.
	refusedBy *member

	selection
	tried []*member
	exit  atomic.Pointer[member] // the upstream of the latest attempt
	// committed is set once an upstream may have received a request that cannot be repeated.
	committed atomic.Bool
	aborted   atomic.Bool // the tunnel's connections have been closed

	result         result
	errorKind      string
	sent, received atomic.Int64
	flushed        struct{ sent, received int64 } // the part that is in the statistics
}

// newRequest returns a request and its context. The caller must call finish.
func newRequest(ctx context.Context, p protocol, c *clientConn) (context.Context, *request) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, &request{protocol: p, client: c, start: time.Now(), canceler: &canceler{action: cancel}}
}

// overTLS reports whether the gateway itself speaks TLS to r's site.
func (r *request) overTLS() bool { return r.interception != nil && r.interception.tlsName != "" }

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
	g.lastRequest.touch()
	var defaultPort uint16
	if r.protocol == protocolHTTP {
		defaultPort = 80
	}
	r.target, err = target.Parse(hostport, defaultPort)
	switch {
	case err != nil:
		return badRequest(err.Error())
	case r.client.overLimit:
		return errOverloaded
	case !g.opts.AllowPrivateTargets && r.target.Private():
		return forbidden("destination_ip_prohibited",
			"the target is a private address; start the gateway with --gateway-allow-private-targets to allow it")
	case r.selector.Namespace != "" && !r.grant.Enters(r.selector.Namespace):
		return forbidden("http_request_denied", "the token may not use the namespace in the user name")
	}
	r.destination = destinationOf(r.target, !r.protocol.isTunnel() && !r.overTLS())
	r.visit = g.visit(r.target, r.destination.site)
	return g.active.add(ctx, r)
}

// record counts the outcome of a request, where nil is success. Only the first outcome counts.
func (g *Gateway) record(r *request, e *proxyError) {
	if r.result != "" {
		return
	}
	r.result = resultOK
	if e != nil {
		r.result, r.errorKind = e.result, e.kind
	}
	g.metrics.requests.WithLabelValues(string(r.protocol), string(r.result)).Inc()
	if r.visit.site != "" && (r.result == resultLimited || r.result == resultNoUpstream) {
		g.countAttempt(r, nil, sitestats.NotSent, 0)
	}
}

// finish releases a request and writes its access log entry.
func (g *Gateway) finish(ctx context.Context, r *request) {
	r.cancel()
	g.active.remove(r)
	g.flushBytes(r)
	r.visit.endTurn()
	g.record(r, errCanceled)
	g.recordTunnelEnd(r)
	if g.opts.AccessLog {
		g.logAccess(ctx, r)
	}
}

// logAccess omits the path and the user name, which may hold secrets.
func (g *Gateway) logAccess(ctx context.Context, r *request) {
	attrs := []slog.Attr{
		slog.String("protocol", string(r.protocol)), slog.String("client", r.client.addr.String()),
		slog.String("result", string(r.result)), slog.Int("attempts", len(r.tried)),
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
		attrs = append(attrs, slog.String("exit", m.name))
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
