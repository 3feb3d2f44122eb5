package relay

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// TransportOptions configures a Transport.
type TransportOptions struct {
	// Dial connects to the proxy or, without one, to the site. The default is a plain net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS connects to the site of an https:// request, and completes the handshake. It may offer HTTP/2,
	// unless the Transport is used for upgrades.
	DialTLS func(ctx context.Context) (*tls.Conn, error)
	// PingInterval is the silence after which an HTTP/2 connection is pinged. It is closed if the reply takes
	// over half as long.
	PingInterval time.Duration
	// Proxy returns the next proxy, with its login in URL.User. With a nil function or URL, the
	// request is sent in origin form.
	Proxy             func(*http.Request) (*url.URL, error)
	DisableKeepAlives bool
}

// Transport sends requests with the path and query of their RequestURI, byte for byte.
type Transport struct {
	proxy func(*http.Request) (*url.URL, error)
	// A pooled connection may be closing, as tinyproxy's always are. Requests that net/http could
	// not repeat after that get a fresh one.
	pooled, fresh *http.Transport
}

type proxyKey struct{}

// NewTransport returns a Transport that ignores the environment's proxy settings.
func NewTransport(o TransportOptions) *Transport {
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	pooled := &http.Transport{
		Proxy: func(r *http.Request) (*url.URL, error) {
			proxy, _ := r.Context().Value(proxyKey{}).(*url.URL)
			return proxy, nil
		},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := o.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return newServerConn(c), nil
		},
		DisableKeepAlives:      o.DisableKeepAlives,
		DisableCompression:     true,
		TLSHandshakeTimeout:    10 * time.Second,
		ExpectContinueTimeout:  time.Second,
		MaxIdleConns:           128,
		MaxIdleConnsPerHost:    32,
		IdleConnTimeout:        30 * time.Second,
		MaxResponseHeaderBytes: 256 << 10,
	}
	if o.DialTLS != nil {
		useTLS(pooled, o)
	}
	fresh := pooled.Clone()
	fresh.DisableKeepAlives = true
	return &Transport{proxy: o.Proxy, pooled: pooled, fresh: fresh}
}

// CloseIdleConnections empties the connection pool.
func (t *Transport) CloseIdleConnections() { t.pooled.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper. It closes r's body but does not modify r.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	proxy, err := t.proxyFor(r)
	if err != nil {
		return nil, err
	}
	target, guard := opaqueTarget(r, proxy)
	var conn net.Conn
	var previous *http.Request // the one that used conn before
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn, previous = info.Conn, nil
		if c, ok := conn.(*serverConn); ok {
			previous = c.request.Swap(r)
			c.guard.Store(guard)
			c.uploading.Store(hasBody(r))
		}
	}}
	out := r.WithContext(httptrace.WithClientTrace(context.WithValue(r.Context(), proxyKey{}, proxy), trace))
	out.URL = &url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Opaque: target}
	res, err := t.send(out)
	if previous != nil && r.Context().Err() == nil && failedWith(previous, err) {
		res, err = t.sendOnce(out)
	}
	if err != nil {
		return nil, err
	}
	res.Request = r
	if body, ok := res.Body.(io.ReadWriteCloser); ok {
		res.Body = &upgradedConn{Conn: conn, body: body}
	}
	return res, nil
}

// failedWith reports whether err is the cancellation of previous, the request that used the connection before.
//
// If a response has no body, net/http returns the connection to the pool before it delivers the response. A
// cancellation between the two steps closes the connection, although the next request may already be using it.
// That request then fails with the other's cause, which net/http does not retry. It is safe to send again,
// because only repeatable requests use the pool.
func failedWith(previous *http.Request, err error) bool {
	return err != nil && errors.Is(err, context.Cause(previous.Context()))
}

func (t *Transport) send(r *http.Request) (*http.Response, error) {
	switch {
	case !repeatable(r):
		return t.sendOnce(r)
	case r.URL.Scheme == "https":
		return t.sendOverTLS(r)
	default:
		return t.pooled.RoundTrip(r)
	}
}

// sendOnce sends r on a connection of its own, and does not retry.
func (t *Transport) sendOnce(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == "https" {
		return t.sendOnceOverTLS(r)
	}
	return t.fresh.RoundTrip(r)
}

func (t *Transport) proxyFor(r *http.Request) (*url.URL, error) {
	if t.proxy == nil {
		return nil, nil
	}
	proxy, err := t.proxy(r)
	if err != nil && r.Body != nil {
		_ = r.Body.Close()
	}
	return proxy, err
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

func repeatable(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return !hasBody(r)
	}
	return false
}

// opaqueTarget returns the request target as a URL.Opaque, which net/http does not escape.
//
// net/url would take a path that starts with "//" for an authority, so such a path follows the real one.
// guard is then the "scheme://host" to remove from the request line. HTTP/2 removes it by itself.
func opaqueTarget(r *http.Request, proxy *url.URL) (target string, guard *string) {
	path := pathAndQuery(r)
	switch {
	case proxy != nil && !strings.HasPrefix(proxy.Scheme, "socks5"):
		return (&url.URL{Host: r.URL.Host}).String() + strings.TrimPrefix(path, "*"), nil // RFC 9112, section 3.2.4
	case strings.HasPrefix(path, "//"):
		authority := "//" + cmp.Or(r.Host, r.URL.Host)
		return authority + path, new(r.URL.Scheme + ":" + authority)
	}
	return path, nil
}

func pathAndQuery(r *http.Request) string {
	if strings.HasPrefix(r.RequestURI, "/") {
		return r.RequestURI
	}
	_, rest, absolute := strings.Cut(r.RequestURI, "://")
	if !absolute {
		return r.URL.RequestURI()
	}
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		return "/" + strings.TrimPrefix(rest[i:], "/")
	}
	return "/"
}

// serverConn is a Transport's HTTP/1 connection to a site or proxy.
type serverConn struct {
	net.Conn
	guard     atomic.Pointer[string]       // see opaqueTarget; set if the next write starts a request line with one
	uploading atomic.Bool                  // the request has a body
	request   atomic.Pointer[http.Request] // the latest; see failedWith
	closed    chan struct{}
	closeOnce sync.Once
}

func newServerConn(c net.Conn) *serverConn { return &serverConn{Conn: c, closed: make(chan struct{})} }

func (c *serverConn) NetConn() net.Conn { return c.Conn }

func (c *serverConn) Write(p []byte) (int, error) {
	wire := p
	if guard := c.guard.Swap(nil); guard != nil {
		wire = bytes.Replace(p, []byte(" "+*guard), []byte(" "), 1)
	}
	n, err := c.Conn.Write(wire)
	if err == nil {
		return len(p), nil
	}
	if c.uploading.Load() {
		// A site may refuse an upload and close. net/http would drop that response on seeing the
		// write error, so wait until its reader has finished.
		<-c.closed
	}
	return n, err
}

func (c *serverConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// upgradedConn is the body of a 101 response, with the deadlines and resets of its connection.
type upgradedConn struct {
	net.Conn
	body io.Reader // starts with the bytes that arrived with the response head
}

func (c *upgradedConn) NetConn() net.Conn          { return c.Conn }
func (c *upgradedConn) Read(p []byte) (int, error) { return c.body.Read(p) }
