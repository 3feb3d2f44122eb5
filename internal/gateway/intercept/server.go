package intercept

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// maxStreams limits the concurrent requests of one HTTP/2 connection. RFC 9113, section 6.5.2, recommends
	// no less.
	maxStreams = 100
	// uploadWindow is how much of each HTTP/2 request's body is buffered.
	uploadWindow = 64 << 10
	// connectionWindow has room for every stream. Otherwise uploads that wait for their turn would fill it, and stall
	// the one that they are waiting for. net/http documents a maximum of 4 MiB, but takes any valid window.
	connectionWindow = (maxStreams + 1) * uploadWindow
)

// Server plays the site in intercepted tunnels.
type Server struct {
	issuer  *ca.Issuer
	config  *tls.Config // shared, so that clients can resume their sessions
	server  *http.Server
	tunnels *handover
}

// NewServer takes over server, whose handler gets the requests inside the tunnels.
func NewServer(issuer *ca.Issuer, server *http.Server) *Server {
	s := &Server{issuer: issuer, server: server, tunnels: newHandover()}
	s.config = &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{http2.NextProtoTLS, "http/1.1", "http/1.0"},
		GetCertificate: s.certificate,
	}
	handler := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.ProtoMajor == 1 { // a pipelined request arrives without a read or a change of state
			FromContext(req.Context()).Client.SetIdle(false)
		}
		handler.ServeHTTP(w, req)
	})
	server.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              relay.MaxFrameSize,
		MaxReceiveBufferPerStream:     uploadWindow,
		MaxReceiveBufferPerConnection: connectionWindow,
		WriteByteTimeout:              server.IdleTimeout,
	}
	server.ErrorLog = log.New(panicsOnly{server.ErrorLog.Writer()}, "", 0)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, tunnelKey{}, tunnelOf(conn))
	}
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		tunnelOf(conn).Client.SetIdle(state == http.StateIdle)
	}
	return s
}

// Run serves the opened tunnels until Shutdown is called.
func (s *Server) Run(ctx context.Context) {
	s.server.BaseContext = func(net.Listener) context.Context { return ctx }
	_ = s.server.Serve(s.tunnels) // Accept fails only at the shutdown
}

// Shutdown closes each tunnel when its requests have ended. It returns when none is left or ctx is done.
func (s *Server) Shutdown(ctx context.Context) { _ = s.server.Shutdown(ctx) }

// Check refuses a tunnel for whose target the CA cannot sign.
func (s *Server) Check(t target.Target) error {
	err := s.issuer.Check(t.Host)
	mayBringName := t.IsAddress() && errors.Is(err, ca.ErrNotPermitted) // in its handshake
	if err == nil || mayBringName {
		return nil
	}
	return issuerError(err)
}

// Open takes over the client's connection. It calls accept to tell the client that t is open, and
// negotiated once it is known whether t carries HTTP. If so, t's requests are served in the background.
func (s *Server) Open(ctx context.Context, t *Tunnel, accept func() error, negotiated func(*proxyerr.Error)) {
	c := t.Client
	stop := context.AfterFunc(ctx, func() { relay.Reset(c.Conn) })
	_ = c.SetDeadline(time.Now().Add(s.server.ReadHeaderTimeout))
	_ = accept() // if this fails, so does the first read
	conn, failure := s.negotiate(ctx, t)
	stop()
	negotiated(failure)
	if failure == nil {
		_ = c.SetDeadline(time.Time{})
		s.tunnels.pass(conn)
		return
	}
	if conn != nil {
		_ = c.SetWriteDeadline(time.Now().Add(clientconn.LingerTimeout))
		_ = failure.Send(conn)
		_ = relay.CloseWrite(conn)
	}
	c.CloseGracefully()
}

// panicsOnly drops the server's complaints about clients, some of which quote what was sent.
type panicsOnly struct{ log io.Writer }

func (w panicsOnly) Write(message []byte) (int, error) {
	if bytes.HasPrefix(message, []byte("http: panic")) || bytes.HasPrefix(message, []byte("http2: panic")) {
		return w.log.Write(message)
	}
	return len(message), nil
}
