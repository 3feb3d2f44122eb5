package clientconn

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const socks4Version = 4

const (
	errUnknownProtocol http1.SyntaxError = "the protocol is neither HTTP nor SOCKS5"
	errSOCKS4          http1.SyntaxError = "the client speaks SOCKS4; begin its proxy URL with http:// or socks5h://"
	errUnexpectedTLS   http1.SyntaxError = "the client speaks TLS, but the gateway's port does not; " +
		"begin the proxy URL with http://, also for https:// sites, or set gateway.tls"
	// A run has given its clients a URL with http://.
	errTLSOnRun http1.SyntaxError = "the client speaks TLS to the proxy instead of sending CONNECT; " +
		"begin its proxy URL with http://, or upgrade it if it is an old wget2"
)

// httpConn is a Conn as the HTTP server sees it. Its first read detects the protocol. A SOCKS5
// connection is handed over, and appears closed to the HTTP server.
type httpConn struct {
	*Conn
	detected bool
	socks    atomic.Bool
}

func (c *httpConn) Read(p []byte) (int, error) {
	if c.socks.Load() {
		return 0, io.EOF
	}

	n, err := c.Conn.Read(p)
	if n > 0 {
		c.SetIdle(false)
	}
	if c.detected {
		return n, err
	}
	if n == 0 {
		c.checkHandshake(err)
		return n, err
	}

	c.detected = true
	switch {
	case p[0] == socks5.Version:
		c.socks.Store(true)
		c.Pending = slices.Clone(p[:n])
		go c.listener.opts.ServeSOCKS(c.Conn)
		return 0, io.EOF
	case p[0] == socks4Version:
		return 0, errSOCKS4
	case relay.StartsTLS(p[0]) && c.Run != nil:
		return 0, errTLSOnRun
	case relay.StartsTLS(p[0]) && c.listener.opts.TLS == nil:
		return 0, errUnexpectedTLS
	case p[0] <= ' ' || p[0] > '~':
		// The HTTP server would wait for the end of the line.
		return 0, errUnknownProtocol
	default:
		return n, err
	}
}

func (c *httpConn) Close() error {
	if c.socks.Load() {
		return nil
	}
	return c.Conn.Close()
}

// IsOfRun is the HTTP server's IsTrusted hook. Only its owner can connect to the port of a run.
func IsOfRun(conn net.Conn) bool {
	c, ok := conn.(*httpConn)
	return ok && c.Run != nil
}

type clientKey struct{}

// NewContext is the HTTP server's ConnContext hook.
func NewContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// FromContext returns the connection of a request's context.
func FromContext(ctx context.Context) *Conn {
	c, _ := ctx.Value(clientKey{}).(*httpConn)
	return c.Conn
}
