package upstream

import (
	"context"
	"errors"
	"net"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/sitecert"
	"github.com/egressfleet/egressfleet/internal/http1/h1client"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// acquire returns a connection for the request, together with a large window if the connection needs one.
func (x *exchange) acquire(ctx context.Context) (c *conn, err error) {
	l := x.to.link(x.offered)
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
	c := &conn{reusable: x.to.mayShare(x.req)}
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
	c.serverConn, err = connector.start(ctx, socket)
	if err != nil {
		return nil, exchangeError(err, x.to)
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
	if to.endsAtProxy() {
		socket, err := x.dialer.dial(ctx, to.Proxy, to.Token)
		return socket, "", err
	}
	tunnel, early, err := x.dialer.Tunnel(ctx, to.Proxy, to.Login, to.Token, to.Target.String())
	if err != nil || to.TLSName == "" {
		return tunnel, "", err
	}
	toSite := &relay.PrefixedConn{Conn: tunnel, Pending: early}
	secure, err := x.settings.Load().tls.handshake(ctx, toSite, to.link(x.offered))
	if err == nil {
		return secure, secure.ConnectionState().NegotiatedProtocol, nil
	}

	failure := handshakeError(err)
	if chain, ok := errors.AsType[*sitecert.IncompleteChain](err); ok {
		return nil, "", &ResendError{Failure: failure, Chain: chain}
	}
	if other := x.otherVersion(HTTP1); other != 0 && refusesProtocols(err) {
		return nil, "", &ResendError{Failure: failure, Version: other}
	}
	return nil, "", failure
}
