package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

// MaxFrameSize is the largest HTTP/2 frame that a peer may send. net/http keeps a buffer of that size for
// each connection, and would allow 1 MiB.
const MaxFrameSize = 16 << 10

// Connector starts HTTP on connections that its caller opens, keeps and counts.
type Connector struct{ transport *http.Transport }

type openConnKey struct{}

// NewConnector returns a Connector. streamWindow is how much of an HTTP/2 response is buffered for a slow
// client. An HTTP/2 connection is pinged after a silence of pingInterval, and closed if the reply takes over
// half as long.
func NewConnector(streamWindow int, pingInterval time.Duration) *Connector {
	t := newHTTPTransport()
	t.ForceAttemptHTTP2 = true
	t.HTTP2 = &http.HTTP2Config{
		MaxReceiveBufferPerStream: streamWindow,
		MaxReadFrameSize:          MaxFrameSize,
		SendPingTimeout:           pingInterval,
		PingTimeout:               pingInterval / 2,
	}
	t.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, _ := ctx.Value(openConnKey{}).(net.Conn)
		return conn, nil
	}
	return &Connector{transport: t}
}

// Start takes over conn. It speaks HTTP/2 if conn is a *tls.Conn that has negotiated it.
func (c *Connector) Start(ctx context.Context, conn net.Conn) (*ServerConn, error) {
	s := new(ServerConn)
	secure, isTLS := conn.(*tls.Conn)
	if !isTLS || secure.ConnectionState().NegotiatedProtocol != http2.NextProtoTLS {
		s.http1 = newHTTP1Conn(conn)
		conn = s.http1
	}
	// The scheme selects DialTLSContext, which ignores the address.
	var err error
	s.ClientConn, err = c.transport.NewClientConn(context.WithValue(ctx, openConnKey{}, conn), "https", "unused:443")
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return s, nil
}

// ServerConn is one HTTP connection to a site or a proxy. Unlike a Transport, it never repeats a request.
type ServerConn struct {
	*http.ClientConn
	http1 *http1Conn // nil for HTTP/2
}

// IsHTTP2 reports whether s can carry several requests at once.
func (s *ServerConn) IsHTTP2() bool { return s.http1 == nil }

// Send sends r with the path and query of its RequestURI, byte for byte. It calls done once, when the request
// has failed, or its response has been read or closed.
func (s *ServerConn) Send(ctx context.Context, r *http.Request, toProxy bool, done func()) (*http.Response, error) {
	target, guard := opaqueTarget(r, toProxy)
	if s.http1 != nil {
		s.http1.guard.Store(guard)
		s.http1.uploading.Store(hasBody(r))
	}
	out := r.WithContext(ctx)
	out.URL = &url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Opaque: target}
	res, err := s.RoundTrip(out)
	if err != nil {
		done()
		return nil, err
	}
	if _, upgraded := res.Body.(io.ReadWriteCloser); upgraded {
		res.Body = &upgradedConn{Conn: s.http1, body: res.Body, closed: sync.OnceFunc(done)}
	} else {
		res.Body = &trackedBody{body: res.Body, done: done}
	}
	return res, nil
}

// trackedBody calls done at the end of a response. It does not wait for Close, by which time the client may
// have sent its next request, and found the connection still taken.
type trackedBody struct {
	body io.ReadCloser
	done func()
	once sync.Once
}

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if errors.Is(err, io.EOF) {
		b.once.Do(b.done)
	}
	return n, err
}

func (b *trackedBody) Close() error {
	err := b.body.Close()
	b.once.Do(b.done)
	return err
}
