package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// interception is a tunnel in which the gateway plays the site. Its fields are fixed once it is served.
type interception struct {
	client *clientConn
	login  login // checked again for each request, so that edits of the token apply
	target target.Target
	// tlsName is the site's name in the certificates on both sides. It is empty if the tunnel carries
	// HTTP without TLS.
	tlsName string
}

// interceptor opens intercepted tunnels, and serves the requests inside them.
type interceptor struct {
	gateway *Gateway
	config  *tls.Config // shared, so that clients can resume their sessions
	server  *http.Server
	tunnels *handover
}

func newInterceptor(g *Gateway) *interceptor {
	i := &interceptor{gateway: g, tunnels: newHandover()}
	i.config = &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{http2.NextProtoTLS, alpnHTTP1, "http/1.0"},
		GetCertificate: i.certificate,
	}
	i.server = newTunnelServer(g)
	return i
}

// run serves the opened tunnels until the server is shut down.
func (i *interceptor) run(ctx context.Context) {
	i.server.BaseContext = func(net.Listener) context.Context { return ctx }
	_ = i.server.Serve(i.tunnels) // Accept fails only at the shutdown
}

// open accepts a tunnel without contacting an upstream, and hands it to the server once it is known to
// carry HTTP. r ends there, while the client's connection keeps its slot.
func (i *interceptor) open(ctx context.Context, r *request, hostport string, reply replyFunc) {
	g, c := i.gateway, r.client
	if err := i.admit(ctx, r, hostport); err != nil {
		g.refuseTunnel(ctx, r, err, reply)
		return
	}
	r.interception.target = r.target
	stop := context.AfterFunc(ctx, func() { relay.Reset(c.Conn) })
	_ = c.SetDeadline(time.Now().Add(g.opts.Limits.HeaderTimeout))
	_ = reply(c, nil, nil) // if this fails, so does the first read
	conn, failure := i.negotiate(ctx, r.interception)
	stop()
	g.record(r, failure)
	g.finish(ctx, r)
	if failure == nil {
		_ = c.SetDeadline(time.Time{})
		i.tunnels.pass(conn)
		return
	}
	if conn != nil {
		_ = c.SetWriteDeadline(time.Now().Add(lingerTimeout))
		_ = replyConnect(conn, nil, failure)
		_ = relay.CloseWrite(conn)
	}
	c.closeGracefully()
}

func (i *interceptor) admit(ctx context.Context, r *request, hostport string) error {
	if err := i.gateway.admitClient(ctx, r, hostport); err != nil {
		return err
	}
	err := i.gateway.opts.CA.Check(r.target.Host)
	if err == nil || r.target.IsAddress() && errors.Is(err, ca.ErrNotPermitted) { // the handshake may bring a name
		return nil
	}
	return issuerError(err)
}

func issuerError(err error) *proxyError {
	if errors.Is(err, ca.ErrNotPermitted) {
		return forbidden("http_request_denied", err.Error())
	}
	return attemptError(faultNone, "proxy_configuration_error", err.Error())
}

// negotiate completes the client's TLS handshake, if it starts one, and waits for its first request. With
// a failure it returns the connection on which to explain it, or nil if there is none.
func (i *interceptor) negotiate(ctx context.Context, t *interception) (net.Conn, *proxyError) {
	outer := &tunnelConn{prefixedConn: prefixedConn{Conn: t.client}, tunnel: t}
	if err := outer.readMore(); err != nil {
		return outer, readError(err)
	}
	if outer.pending[0] != recordTypeHandshake {
		return outer, outer.expectRequest(i.server.MaxHeaderBytes)
	}
	secure := tls.Server(outer, i.config)
	if err := secure.HandshakeContext(ctx); err != nil {
		if refusal, ok := errors.AsType[*proxyError](err); ok {
			return nil, refusal
		}
		return nil, errClientHandshake
	}
	state := secure.ConnectionState()
	t.tlsName = t.siteName(state.ServerName)
	if state.NegotiatedProtocol == http2.NextProtoTLS {
		return secure, nil // net/http serves HTTP/2 only on a bare *tls.Conn
	}
	inner := &tunnelConn{prefixedConn: prefixedConn{Conn: secure}, tunnel: t}
	return inner, inner.expectRequest(i.server.MaxHeaderBytes)
}

func (i *interceptor) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	certificate, err := i.gateway.opts.CA.Certificate(interceptionOf(hello.Conn).siteName(hello.ServerName))
	if err != nil {
		return nil, issuerError(err)
	}
	return certificate, nil
}

// siteName returns the host of the tunnel. A SOCKS5 client may have resolved that itself, so an address
// gives way to the name that the client claims inside the tunnel, if it is a valid one.
func (t *interception) siteName(claimed string) string {
	if !t.target.IsAddress() {
		return t.target.Host
	}
	if named, err := target.Parse(claimed, t.target.Port); err == nil {
		return named.Host
	}
	return t.target.Host
}

// admitIntercepted is the admitFunc for a request inside an intercepted tunnel. The request must name
// the tunnel's site, and passes the same checks as one outside.
func (g *Gateway) admitIntercepted(ctx context.Context, r *request, req *http.Request) error {
	t := interceptionFrom(ctx)
	r.interception = t
	if err := g.authenticate(r, t.login); err != nil {
		return errLoginExpired // a 407 has no meaning inside a tunnel
	}
	scheme, host, defaultPort := schemeHTTPS, t.tlsName, ":443"
	if !r.overTLS() {
		scheme, host, defaultPort = schemeHTTP, t.siteName(req.Host), ":80"
	}
	if req.Method == http.MethodConnect {
		return badRequest("an intercepted tunnel cannot carry CONNECT; remove " + interceptWord + " from the user name")
	}
	if named, err := target.Parse(req.Host, t.target.Port); req.Host != "" && (err != nil || named.Host != host) {
		return errMisdirected
	}
	hostport := net.JoinHostPort(host, strconv.Itoa(int(t.target.Port)))
	req.URL.Scheme, req.URL.Host = scheme, strings.TrimSuffix(hostport, defaultPort)
	return g.admit(ctx, r, hostport)
}

var (
	errLoginExpired = forbidden("http_request_denied", "the login that opened this tunnel is no longer valid")
	errMisdirected  = &proxyError{
		status: http.StatusMisdirectedRequest, result: resultBadRequest, kind: "http_request_error",
		details: "the request is for another host than its tunnel; open a tunnel to that host",
	}
	// errClientHandshake only reaches the access log. The usual cause is a client that does not trust the CA.
	errClientHandshake = &proxyError{result: resultBadRequest, kind: "tls_protocol_error"}
)
