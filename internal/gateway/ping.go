package gateway

import (
	"context"
	"net"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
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

// preflight checks that u is running before it gets a request that cannot be repeated. The kernel
// would accept that request for a frozen proxy, but only the process closes an empty connection.
// Unlike ping it sends nothing, so a vendor does not see a failed login for each POST.
func (d *dialer) preflight(ctx context.Context, u *upstream) error {
	if u.scheme != schemeHTTP {
		return nil // the TLS or SOCKS5 handshake proves as much
	}
	return d.awaitReaction(ctx, u, func(conn net.Conn) { _ = closeWrite(conn) })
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
