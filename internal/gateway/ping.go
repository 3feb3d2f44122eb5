package gateway

import (
	"context"
	"net"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// ping sends u a message that a proxy answers itself.
func (d *dialer) ping(ctx context.Context, u *upstream) error {
	message := []byte("OPTIONS / HTTP/1.0\r\n\r\n")
	if u.scheme == schemeSOCKS {
		message = socks5.Greeting()
	}
	err := d.awaitReaction(ctx, u, func(conn net.Conn) { _, _ = conn.Write(message) })
	if err == nil {
		u.lastResponse.touch()
	}
	return err
}

// preflight checks u before it gets a request for host that cannot be repeated.
func (d *dialer) preflight(ctx context.Context, u *upstream, l login, host string) error {
	switch {
	case u.scheme != schemeSOCKS && u.preflightLogin.Load():
		// A site cannot forge the response to CONNECT, so it also tests the login. Many proxies
		// allow only port 443.
		if err := d.testTunnel(ctx, u, l, net.JoinHostPort(host, "443")); err != nil {
			if e := asProxyError(err); e.fault != faultTarget && e.received == 0 {
				return err
			}
		}
		return nil
	case u.scheme == schemeHTTP:
		// The kernel would accept the request for a frozen proxy, but only the process closes an
		// empty connection. With ping, a vendor would see a failed login for each POST.
		return d.awaitReaction(ctx, u, func(conn net.Conn) { _ = relay.CloseWrite(conn) })
	default:
		return nil // the TLS or SOCKS5 handshake shows that it is running
	}
}

// testTunnel opens a tunnel and closes it.
func (d *dialer) testTunnel(ctx context.Context, u *upstream, l login, hostport string) error {
	conn, _, err := d.tunnel(ctx, u, l, hostport)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// awaitReaction connects to u, calls prompt, and waits for data or a hang-up.
func (d *dialer) awaitReaction(ctx context.Context, u *upstream, prompt func(net.Conn)) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout/2)
	defer cancel()
	conn, err := d.dial(ctx, u)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	prompt(conn)
	if _, err := conn.Read(make([]byte, 1)); err != nil && ctx.Err() != nil {
		return errSilent
	}
	return nil
}
