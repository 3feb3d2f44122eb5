package relay

import (
	"bytes"
	"cmp"
	"context"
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
	// Proxy returns the next proxy, with its login in URL.User. With a nil function or URL, the
	// request is sent in origin form.
	Proxy func(*http.Request) (*url.URL, error)
}

// Transport sends requests with the path and query of their RequestURI, byte for byte.
type Transport struct {
	proxy func(*http.Request) (*url.URL, error)
	// A pooled connection may be closing, as tinyproxy's always are. Requests that net/http could
	// not repeat after that get a fresh one.
	pooled, fresh *http.Transport
}

type proxyKey struct{}

func newHTTPTransport() *http.Transport {
	return &http.Transport{
		DisableCompression:     true,
		TLSHandshakeTimeout:    10 * time.Second,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: 256 << 10,
	}
}

// NewTransport returns a Transport that ignores the environment's proxy settings.
func NewTransport(o TransportOptions) *Transport {
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	pooled := newHTTPTransport()
	pooled.MaxIdleConns = 128
	pooled.MaxIdleConnsPerHost = 32
	pooled.IdleConnTimeout = 30 * time.Second
	pooled.Proxy = func(r *http.Request) (*url.URL, error) {
		proxy, _ := r.Context().Value(proxyKey{}).(*url.URL)
		return proxy, nil
	}
	pooled.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := o.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return newHTTP1Conn(c), nil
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
	target, guard := opaqueTarget(r, proxy != nil)
	var conn net.Conn
	var previous *http.Request // the one that used conn before
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn, previous = info.Conn, nil
		if c, ok := conn.(*http1Conn); ok {
			previous = c.request.Swap(r)
			c.guard.Store(guard)
			c.uploading.Store(hasBody(r))
		}
	}}
	out := r.WithContext(httptrace.WithClientTrace(context.WithValue(r.Context(), proxyKey{}, proxy), trace))
	out.URL = &url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Opaque: target}
	transport := t.fresh
	if Repeatable(r) {
		transport = t.pooled
	}
	res, err := transport.RoundTrip(out)
	if previous != nil && r.Context().Err() == nil && failedWith(previous, err) {
		res, err = t.fresh.RoundTrip(out)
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

// Repeatable reports whether r may be sent again if its connection turns out to be closed.
func Repeatable(r *http.Request) bool {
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
func opaqueTarget(r *http.Request, toProxy bool) (target string, guard *string) {
	path := pathAndQuery(r)
	switch {
	case toProxy:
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

// http1Conn is an HTTP/1 connection to a site or proxy.
type http1Conn struct {
	net.Conn
	guard     atomic.Pointer[string]       // see opaqueTarget; set if the next write starts a request line with one
	uploading atomic.Bool                  // the request has a body
	request   atomic.Pointer[http.Request] // the latest; see failedWith
	closed    chan struct{}
	closeOnce sync.Once
}

func newHTTP1Conn(c net.Conn) *http1Conn { return &http1Conn{Conn: c, closed: make(chan struct{})} }

func (c *http1Conn) NetConn() net.Conn { return c.Conn }

func (c *http1Conn) Write(p []byte) (int, error) {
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

func (c *http1Conn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// upgradedConn is the body of a 101 response, with the deadlines and resets of its connection.
type upgradedConn struct {
	net.Conn
	body   io.Reader // starts with the bytes that arrived with the response head
	closed func()    // may be nil
}

func (c *upgradedConn) NetConn() net.Conn          { return c.Conn }
func (c *upgradedConn) Read(p []byte) (int, error) { return c.body.Read(p) }

func (c *upgradedConn) Close() error {
	if c.closed != nil {
		defer c.closed()
	}
	return c.Conn.Close()
}
