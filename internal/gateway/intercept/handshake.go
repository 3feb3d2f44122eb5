package intercept

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"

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

// ErrAbandoned means that the client of a run has closed a tunnel during or after the handshake, without a request and
// without a TLS alert.
//
// Node and wget do that if they distrust the CA. But Crawlee does it before each request, to learn the version of HTTP,
// and a run has told its clients to trust the CA. So it is no rejection, and the run's summary mentions it only for a
// site that has got no request at all.
var ErrAbandoned = &proxyerr.Error{
	Result: proxyerr.ResultCanceled, Kind: "connection_terminated",
	Details: "the client closed an intercepted tunnel without a request",
}

// ErrLateHandshake means that the server has closed a tunnel of a run whose client was too slow with its handshake, or
// with the preface of HTTP/2. The client has not given up, so it loses a page.
var ErrLateHandshake = errClientHandshake.WithHint(
	"open fewer connections at once, or raise gateway.idleTimeout, because the handshake has timed out")

// errLateHandshakeOutsideRun is ErrLateHandshake for the gateway's own port, which has the shorter limit.
var errLateHandshakeOutsideRun = errClientHandshake.WithHint(
	"open fewer connections at once, or raise gateway.headerTimeout, because the handshake has timed out")

// negotiate completes the client's TLS handshake, if it starts one, and waits for its first request. With
// a failure it returns the connection on which to explain it, or nil if there is none.
func (s *Server) negotiate(ctx context.Context, t *Tunnel) (net.Conn, *proxyerr.Error) {
	outer := &tunnelConn{PrefixedConn: relay.PrefixedConn{Conn: t.Client}, tunnel: t}
	if err := outer.readMore(); err != nil {
		// The client may only be late with its handshake. It would take an HTTP response for a broken TLS record.
		return nil, s.afterSilence(t, err)
	}
	if !relay.StartsTLS(outer.Pending[0]) {
		return outer, outer.expectRequest(s.limits.Load().MaxHeaderBytes)
	}

	secure := tls.Server(outer, s.config)
	if err := secure.HandshakeContext(ctx); err != nil {
		if refusal, ok := errors.AsType[*proxyerr.Error](err); ok {
			return nil, refusal
		}
		if proxyerr.IsTimeout(err) {
			return nil, t.lateHandshake()
		}
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) { // by the gateway, as at the end of a run
			return nil, proxyerr.ErrCanceled
		}
		if hasHungUp(err) {
			return nil, t.afterHangUp(errClientHandshake)
		}
		return nil, errClientHandshake.WithHint(t.trustAdvice())
	}

	state := secure.ConnectionState()
	t.TLSName = t.siteName(state.ServerName)
	if state.NegotiatedProtocol == http2.NextProtoTLS {
		if !t.isOfRun() {
			return secure, nil
		}
		conn := &http2Conn{Conn: secure}
		if err := conn.awaitPreface(); proxyerr.IsTimeout(err) {
			return nil, s.afterSilence(t, err)
		}
		return conn, nil // the server meets any other error again
	}

	t.Client.NoteHTTP1InTLS()
	inner := &tunnelConn{PrefixedConn: relay.PrefixedConn{Conn: secure}, tunnel: t}
	failure := inner.expectRequest(s.limits.Load().MaxHeaderBytes)
	if failure != nil && errors.Is(failure, proxyerr.ErrCanceled) && ctx.Err() == nil {
		return nil, t.afterHangUp(errLeftAfterHandshake)
	}
	return inner, failure
}

// afterSilence returns the failure of a tunnel whose client has not begun its handshake or its preface. A run must
// report a client that was late, or its crawl would look whole.
func (s *Server) afterSilence(t *Tunnel, err error) *proxyerr.Error {
	hasTimedOut := proxyerr.IsTimeout(err) && s.stopped.Err() == nil
	if hasTimedOut && t.isOfRun() && !t.MayBeSpare {
		return ErrLateHandshake
	}
	return t.readError(err)
}

func (t *Tunnel) lateHandshake() *proxyerr.Error {
	if t.isOfRun() {
		return ErrLateHandshake
	}
	return errLateHandshakeOutsideRun
}

func hasHungUp(err error) bool {
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	isReset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	return isClosed || isReset
}

// afterHangUp returns the failure of a tunnel whose client has left without saying why.
func (t *Tunnel) afterHangUp(failure *proxyerr.Error) *proxyerr.Error {
	if t.isOfRun() {
		return ErrAbandoned
	}
	return failure.WithHint(t.trustAdvice())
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
