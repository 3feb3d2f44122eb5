package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/sitecert"
	"github.com/egressfleet/egressfleet/internal/http1/h1client"
)

// acquire returns a connection for the request, together with a large window if the connection needs one.
func (x *exchange) acquire(ctx context.Context) (c *conn, err error) {
	l := x.to.link(x.offered, x.insecure)
	hasLargeWindow := false
	if x.offered == HTTP2 {
		hasLargeWindow = x.memory.takeLargeWindow()
	}
	if x.reuse {
		c = x.pool.take(l, hasLargeWindow)
	}
	if c == nil {
		c, err = x.pool.open(l, func() (*conn, error) { return x.dial(ctx, hasLargeWindow) })
	}
	needsLargeWindow := err == nil && c.largeWindow
	if hasLargeWindow && !needsLargeWindow {
		x.memory.releaseLargeWindow()
	}
	return c, err
}

func (t *Transport) release(c *conn) {
	if c.largeWindow {
		t.memory.releaseLargeWindow()
	}
	t.pool.release(c)
}

func (x *exchange) dial(ctx context.Context, hasLargeWindow bool) (*conn, error) {
	if err := x.fitMemory(ctx); err != nil {
		return nil, err
	}
	socket, protocol, err := x.connect(ctx)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: socket, reusable: x.to.mayShare(x.req)}
	settings := x.settings.Load()
	if settings.MaxTunnelAge > 0 && x.to.Proxy.Listed {
		c.expires = time.Now().Add(settings.MaxTunnelAge)
	}
	if protocol != http2.NextProtoTLS {
		c.serverConn = &http1Conn{Conn: h1client.NewConn(socket), unconfirmed: protocol == ""}
		return c, nil
	}
	c.largeWindow = hasLargeWindow
	connector := settings.connectors[http2Kind{largeWindow: hasLargeWindow, pinged: c.reusable}]
	var watch *exitWatch
	if c.reusable {
		watch = x.dialer.watchExit(socket, x.to.Proxy)
		c.socket = watch
	}
	client, err := connector.start(ctx, c.socket)
	if err != nil {
		return nil, exchangeError(err, x.to)
	}
	c.serverConn = client
	if watch != nil {
		watch.client.Store(client)
	}
	return c, nil
}

// fitMemory gives up HTTP/2 for a new connection if there is no memory for it, or waits if the site needs it.
func (x *exchange) fitMemory(ctx context.Context) error {
	if x.offered != HTTP2 {
		return nil
	}
	wait := x.memory.timeUntilRoom()
	switch {
	case wait == 0:
		return nil
	case x.demanded:
		return sleep.For(ctx, wait)
	default:
		x.offered = HTTP1
		return nil
	}
}

// connect returns a connection to whichever party reads the request, and the protocol that a site has selected in
// its TLS handshake.
func (x *exchange) connect(ctx context.Context) (_ net.Conn, protocol string, _ error) {
	to := x.to
	switch {
	case to.endsAtProxy():
		x.spares.trim(shareKey{to.Token, to.Proxy.Addr})
		socket, err := x.dialer.dial(ctx, to.Proxy, to.Token)
		return socket, "", err
	case to.TLSName == "":
		tunnel, _, err := x.Tunnel(ctx, to.Proxy, to.Login, to.Token, to.Target)
		return tunnel, "", err
	default:
		secure, err := x.connectTLS(ctx)
		if err != nil {
			return nil, "", err
		}
		return secure, secure.ConnectionState().NegotiatedProtocol, nil
	}
}

func (x *exchange) connectTLS(ctx context.Context) (secure *tls.Conn, err error) {
	to := x.to
	// A connection that later requests will share needs no spare tunnel for them.
	leaveSpare := !to.mayShare(x.req) && !to.NoSpareTunnel
	err = x.greetSite(ctx, to, leaveSpare, func(tunnel net.Conn) (err error) {
		secure, err = x.settings.Load().tls.handshake(ctx, tunnel, to.link(x.offered, x.insecure))
		if err != nil {
			return &failedHandshakeError{err}
		}
		return nil
	})
	if failed, ok := errors.AsType[*failedHandshakeError](err); ok {
		return nil, x.explainHandshake(failed.error)
	}
	return secure, err
}

// failedHandshakeError tells a failure inside a tunnel from one to open it.
type failedHandshakeError struct{ error }

func (e *failedHandshakeError) Unwrap() error { return e.error }

// explainHandshake returns the error for a failed TLS handshake with the site.
func (x *exchange) explainHandshake(err error) error {
	failure := handshakeError(err, x.to.TLSName)
	if chain, ok := errors.AsType[*sitecert.IncompleteChain](err); ok {
		return &ResendError{Failure: failure, Chain: chain}
	}
	if other := x.otherVersion(HTTP1); other != 0 && refusesProtocols(err) {
		return &ResendError{Failure: failure, Version: other}
	}
	return failure
}
