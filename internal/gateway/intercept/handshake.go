package intercept

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// These cannot be sent to the client. The usual cause of both is that it does not trust the CA.
var (
	errClientHandshake = &proxyerr.Error{
		Result: proxyerr.ResultBadRequest, Kind: "tls_protocol_error",
		Details: "the client did not complete the TLS handshake of an intercepted tunnel",
	}
	// errLeftAfterHandshake is for clients such as Node, which check the certificate only after the handshake.
	errLeftAfterHandshake = &proxyerr.Error{
		Result: proxyerr.ResultBadRequest, Kind: "tls_protocol_error",
		Details: "the client closed an intercepted tunnel after the TLS handshake, without a request",
	}
)

// negotiate completes the client's TLS handshake, if it starts one, and waits for its first request. With
// a failure it returns the connection on which to explain it, or nil if there is none.
func (s *Server) negotiate(ctx context.Context, t *Tunnel) (net.Conn, *proxyerr.Error) {
	outer := &tunnelConn{PrefixedConn: relay.PrefixedConn{Conn: t.Client}, tunnel: t}
	if err := outer.readMore(); err != nil {
		return outer, t.readError(err)
	}
	if !relay.StartsTLS(outer.Pending[0]) {
		return outer, outer.expectRequest(s.limits.Load().MaxHeaderBytes)
	}
	secure := tls.Server(outer, s.config)
	if err := secure.HandshakeContext(ctx); err != nil {
		if refusal, ok := errors.AsType[*proxyerr.Error](err); ok {
			return nil, refusal
		}
		return nil, errClientHandshake.WithHint(t.trustAdvice())
	}
	state := secure.ConnectionState()
	t.TLSName = t.siteName(state.ServerName)
	if state.NegotiatedProtocol == http2.NextProtoTLS {
		return secure, nil // net/http serves HTTP/2 only on a bare *tls.Conn
	}
	inner := &tunnelConn{PrefixedConn: relay.PrefixedConn{Conn: secure}, tunnel: t}
	failure := inner.expectRequest(s.limits.Load().MaxHeaderBytes)
	if failure != nil && errors.Is(failure, proxyerr.ErrCanceled) && ctx.Err() == nil {
		return nil, errLeftAfterHandshake.WithHint(t.trustAdvice())
	}
	return inner, failure
}

func (s *Server) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	tunnel := tunnelOf(hello.Conn)
	issuer := s.issuerFor(tunnel.Client)
	if issuer == nil { // it was removed after the tunnel had opened
		return nil, ErrNoCA
	}
	certificate, err := issuer.Certificate(tunnel.siteName(hello.ServerName))
	if err != nil {
		return nil, issuerError(err)
	}
	return certificate, nil
}

func issuerError(err error) *proxyerr.Error {
	if errors.Is(err, ca.ErrNotPermitted) {
		return proxyerr.Forbidden("http_request_denied", err.Error())
	}
	return proxyerr.AttemptError(proxyerr.FaultNone, "proxy_configuration_error", err.Error())
}
