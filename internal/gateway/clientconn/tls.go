package clientconn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/relay"
)

var (
	errLacksTLS = &proxyerr.Error{
		Status: http.StatusBadRequest, Result: proxyerr.ResultBadRequest, Kind: "tls_protocol_error",
		Details: "the gateway's port requires TLS, and the client does not speak it; " +
			"begin the proxy URL with https://, or if the client cannot, give it a gateway without gateway.tls",
	}
	errHandshake = proxyerr.BadRequest("the TLS handshake with the gateway's port failed; " +
		"let the client trust gateway.tls.certificate, and use one of its names in the proxy URL")
)

// tlsSocket is the connection beneath a client's TLS. It refuses another protocol at the first byte. Package tls would
// wait for five, which is more than a SOCKS5 client sends.
type tlsSocket struct {
	net.Conn
	hasBegun bool
}

func (s *tlsSocket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if s.hasBegun || n == 0 {
		return n, err
	}
	s.hasBegun = true
	if !relay.StartsTLS(p[0]) {
		return 0, errLacksTLS
	}
	return n, err
}

// NetConn lets the relay reach the socket.
func (s *tlsSocket) NetConn() net.Conn { return s.Conn }

// checkHandshake reports a client whose first read has failed in the TLS handshake, and tells one without TLS why.
// A client that merely leaves or stays silent is a port check.
func (c *httpConn) checkHandshake(err error) {
	secure, isTLS := c.Conn.Conn.(*tls.Conn)
	if err == nil || !isTLS || secure.ConnectionState().HandshakeComplete {
		return
	}
	c.detected = true
	hasLeft := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
	switch {
	case errors.Is(err, errLacksTLS):
		c.listener.opts.Rejected(c.Conn, errLacksTLS)
		socket := c.socket()
		_ = socket.SetDeadline(time.Now().Add(LingerTimeout))
		_ = errLacksTLS.Send(socket)
		_ = relay.CloseWrite(socket)
		_, _ = io.Copy(io.Discard, socket)
	case !hasLeft && !proxyerr.IsTimeout(err):
		c.listener.opts.Rejected(c.Conn, errHandshake)
	}
}
