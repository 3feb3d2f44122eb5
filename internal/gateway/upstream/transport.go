package upstream

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// sweepInterval is how soon idle connections follow an Allowance that has shrunk.
const sweepInterval = time.Second

// TransportOptions configures a Transport.
type TransportOptions struct {
	SiteRoots *x509.CertPool // nil for the system's
	// MaxConnections is the gateway's limit, from which the Transport sizes its buffers and caches.
	MaxConnections int
	// MaxTunnelAge is how long a connection through a list entry is used, if it is not 0. A vendor's rotating
	// endpoint changes its address only for a new connection.
	MaxTunnelAge time.Duration
	Allowance    func(token string) Allowance
}

// Transport sends HTTP requests through upstreams. It is safe for concurrent use.
type Transport struct {
	dialer       *Dialer
	maxAge       time.Duration
	pool         *pool
	memory       *http2Memory
	tls          *siteTLS
	large, small *relay.Connector // by window
}

// NewTransport returns a Transport. Call Run to close its idle connections.
func NewTransport(d *Dialer, opts TransportOptions) *Transport {
	memory := newHTTP2Memory(opts.MaxConnections, d.timeout)
	return &Transport{
		dialer: d,
		maxAge: opts.MaxTunnelAge,
		memory: memory,
		tls:    newSiteTLS(opts.SiteRoots, d.timeout, opts.MaxConnections),
		large:  relay.NewConnector(largeWindow, d.timeout),
		small:  relay.NewConnector(smallWindow, d.timeout),
		pool: &pool{
			allowance: opts.Allowance,
			memory:    memory,
			shares:    map[shareKey]*share{},
			available: map[link][]*conn{},
		},
	}
}

// Run closes idle connections as they fall due, and all of them when ctx is done.
func (t *Transport) Run(ctx context.Context) {
	timing.Every(ctx, sweepInterval, t.pool.sweep)
	t.pool.close()
}

// MakeRoom closes the idle connections that must give way to a token's new tunnel through u.
func (t *Transport) MakeRoom(token string, u *Proxy) { t.pool.trim(shareKey{token, u.Addr}) }

// Route says where to send one attempt.
type Route struct {
	Token   string
	Proxy   *Proxy
	Login   basicauth.Login
	Target  target.Target
	TLSName string // in the site's certificate; empty for HTTP without TLS
	// BeforeSend, if set, is called once a connection is ready. Its error stops the request.
	BeforeSend func() error
}

// endsAtProxy reports whether the proxy reads the request, rather than carrying it in a tunnel.
func (r *Route) endsAtProxy() bool { return r.TLSName == "" && r.Proxy.Scheme != schemeSOCKS }

func (r *Route) link() link {
	l := link{token: r.Token, proxy: r.Proxy, login: r.Login, tlsName: r.TLSName}
	if !r.endsAtProxy() {
		l.target = r.Target
	}
	return l
}

// mayShare reports whether req may use a connection with other requests.
//
// An idle connection may be closing, as tinyproxy's always are, so a request that could not be repeated after
// that gets its own. So does plain HTTP through a list entry, which may give each connection another address.
func (r *Route) mayShare(req *http.Request) bool {
	rotates := r.Proxy.Listed && r.TLSName == ""
	return relay.Repeatable(req) && !isUpgrade(req) && !rotates
}

func isUpgrade(req *http.Request) bool { return req.Header.Get("Upgrade") != "" }

// Send makes one attempt of req, and returns the site's response. The caller must close its body.
func (t *Transport) Send(ctx context.Context, req *http.Request, to Route) (*http.Response, error) {
	out := *req
	out.Close = !to.mayShare(req) && !isUpgrade(req)
	if to.endsAtProxy() && to.Login != (basicauth.Login{}) {
		out.Header = maps.Clone(req.Header)
		out.Header.Set("Proxy-Authorization", to.Login.Header())
	}
	resp, err := t.exchange(ctx, &out, &to, to.mayShare(req))
	if stale, ok := errors.AsType[*staleConnError](err); ok {
		// If one idle HTTP/1 connection has been closed, the older ones probably have too.
		resp, err = t.exchange(ctx, &out, &to, stale.http2)
	}
	if err != nil {
		return nil, exchangeError(err, &to)
	}
	if to.TLSName != "" { // no proxy can read or forge the response
		return resp, nil
	}
	if to.endsAtProxy() || resp.StatusCode == http.StatusProxyAuthRequired {
		if failure := errorPage(resp); failure != nil {
			_ = resp.Body.Close()
			return nil, failure
		}
	}
	redactLogin(resp, to.Login)
	return resp, nil
}

// staleConnError means that a shared connection would not take a request, which may be sent once more.
type staleConnError struct {
	error
	http2 bool
}

func (e *staleConnError) Unwrap() error { return e.error }

// exchange sends req once. reuse allows a connection that is already open.
func (t *Transport) exchange(ctx context.Context, req *http.Request, to *Route, reuse bool) (*http.Response, error) {
	c, err := t.acquire(ctx, req, to, reuse)
	if err != nil {
		return nil, proxyerr.From(err)
	}
	done := func() { t.release(c) }
	err = ctx.Err() // net/http would write the request first
	if err == nil && to.BeforeSend != nil {
		err = to.BeforeSend()
	}
	if err != nil {
		c.Release() // the reservation
		done()
		return nil, err
	}

	var answered atomic.Bool
	trace := &httptrace.ClientTrace{GotFirstResponseByte: func() { answered.Store(true) }}
	c.requests.Add(1)
	resp, err := c.Send(httptrace.WithClientTrace(ctx, trace), req, to.endsAtProxy(), done)
	if err == nil || answered.Load() || ctx.Err() != nil || !to.mayShare(req) {
		return resp, err
	}
	isStale := c.requests.Load() > 1
	if reset, ok := errors.AsType[http2.StreamError](err); ok {
		isStale = reset.Code == http2.ErrCodeRefusedStream
	}
	if isStale {
		return nil, &staleConnError{err, c.IsHTTP2()}
	}
	return nil, err
}

// acquire returns a connection for req, together with a large window if the connection needs one.
func (t *Transport) acquire(ctx context.Context, req *http.Request, to *Route, reuse bool) (c *conn, err error) {
	hasLargeWindow := false
	if to.TLSName != "" {
		hasLargeWindow = t.memory.takeLargeWindow()
	}
	if reuse {
		c = t.pool.take(to.link(), hasLargeWindow)
	}
	if c == nil {
		c, err = t.pool.open(to.link(), func() (*conn, error) { return t.dial(ctx, req, to, hasLargeWindow) })
	}
	needsLargeWindow := err == nil && c.largeWindow
	if hasLargeWindow && !needsLargeWindow {
		t.memory.releaseLargeWindow()
	}
	return c, err
}

func (t *Transport) release(c *conn) {
	if c.largeWindow {
		t.memory.releaseLargeWindow()
	}
	t.pool.release(c)
}

func (t *Transport) dial(ctx context.Context, req *http.Request, to *Route, hasLargeWindow bool) (*conn, error) {
	socket, err := t.connect(ctx, req, to)
	if err != nil {
		return nil, err
	}
	connector := t.small
	if hasLargeWindow {
		connector = t.large
	}
	server, err := connector.Start(ctx, socket)
	if err != nil {
		return nil, exchangeError(err, to)
	}
	c := &conn{ServerConn: server, reusable: to.mayShare(req), largeWindow: hasLargeWindow && server.IsHTTP2()}
	if t.maxAge > 0 && to.Proxy.Listed {
		c.expires = time.Now().Add(t.maxAge)
	}
	return c, nil
}

// connect returns a connection to whichever party reads the request.
func (t *Transport) connect(ctx context.Context, req *http.Request, to *Route) (net.Conn, error) {
	if to.endsAtProxy() {
		return t.dialer.dial(ctx, to.Proxy)
	}
	tunnel, early, err := t.dialer.Tunnel(ctx, to.Proxy, to.Login, to.Target.String())
	if err != nil || to.TLSName == "" {
		return tunnel, err
	}
	offerHTTP2 := !isUpgrade(req) && t.memory.allowsConnection()
	return t.tls.handshake(ctx, &relay.PrefixedConn{Conn: tunnel, Pending: early}, to.link(), offerHTTP2)
}

// exchangeError classifies a failed exchange. Once a tunnel is open, a broken connection is the site's doing.
func exchangeError(err error, to *Route) error {
	switch {
	case to.endsAtProxy(), errors.As(err, new(*proxyerr.Error)), proxyerr.From(err).Fault != proxyerr.FaultUnclear:
		return err
	case isTLSAlert(err): // in TLS 1.3, the client finishes its handshake before the site has accepted it
		return handshakeError(err)
	default:
		return errNoResponse
	}
}
