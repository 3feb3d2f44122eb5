package intercept

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// Server plays the site in intercepted tunnels.
type Server struct {
	issuer *ca.Issuer
	config *tls.Config // shared, so that clients can resume their sessions
	opts   h1server.Options

	http1Server                *h1server.Server
	http2Server                *http.Server
	http1Tunnels, http2Tunnels *handover
}

// NewServer returns a Server whose opts.Handler gets the requests inside the tunnels, in either version of HTTP.
func NewServer(issuer *ca.Issuer, opts h1server.Options) *Server {
	opts.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, tunnelKey{}, tunnelOf(conn))
	}
	opts.OnIdle = func(conn net.Conn, idle bool) { tunnelOf(conn).Client.SetIdle(idle) }
	s := &Server{
		issuer:       issuer,
		opts:         opts,
		http1Server:  h1server.New(opts),
		http2Server:  newHTTP2Server(opts),
		http1Tunnels: newHandover(),
		http2Tunnels: newHandover(),
	}
	s.config = &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{http2.NextProtoTLS, "http/1.1", "http/1.0"},
		GetCertificate: s.certificate,
	}
	return s
}

// Run serves the opened tunnels until Shutdown is called.
func (s *Server) Run(ctx context.Context) {
	s.http2Server.BaseContext = func(net.Listener) context.Context { return ctx }
	// Accept fails only at the shutdown.
	var servers sync.WaitGroup
	servers.Go(func() { _ = s.http1Server.Serve(ctx, s.http1Tunnels) })
	servers.Go(func() { _ = s.http2Server.Serve(s.http2Tunnels) })
	servers.Wait()
}

// Shutdown closes each tunnel when its requests have ended. It returns when none is left or ctx is done.
func (s *Server) Shutdown(ctx context.Context) {
	_ = s.http1Tunnels.Close()
	var servers sync.WaitGroup
	servers.Go(func() { s.http1Server.Shutdown(ctx) })
	servers.Go(func() { _ = s.http2Server.Shutdown(ctx) })
	servers.Wait()
}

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
	_ = c.SetDeadline(time.Now().Add(s.opts.HeaderTimeout))
	_ = accept() // if this fails, so does the first read
	conn, failure := s.negotiate(ctx, t)
	stop()
	negotiated(failure)
	if failure == nil {
		_ = c.SetDeadline(time.Time{})
		if _, isHTTP1 := conn.(*tunnelConn); isHTTP1 {
			s.http1Tunnels.pass(conn)
		} else {
			s.http2Tunnels.pass(conn)
		}
		return
	}
	if conn != nil {
		_ = c.SetWriteDeadline(time.Now().Add(clientconn.LingerTimeout))
		_ = failure.Send(conn)
		_ = relay.CloseWrite(conn)
	}
	c.CloseGracefully()
}
