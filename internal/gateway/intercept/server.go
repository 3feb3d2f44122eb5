package intercept

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// ErrNoCA refuses a client that asks for interception while the gateway has no CA.
var ErrNoCA = proxyerr.BadRequest(username.InterceptWord + " needs a CA; run \"egressfleet ca create\", and set " +
	"gateway.intercept.certificate and gateway.intercept.key")

// Server plays the site in intercepted tunnels.
type Server struct {
	issuer atomic.Pointer[ca.Issuer] // nil without a CA
	limits atomic.Pointer[h1server.Limits]
	config *tls.Config // shared, so that clients can resume their sessions

	http1Server  *h1server.Server
	http1Tunnels *handover
	http2        *http2Servers
	// stopped is done once Shutdown has been called.
	stopped context.Context //nolint:containedctx // it belongs to no request
	stop    context.CancelFunc
}

// NewServer returns a Server whose opts.Handler gets the requests inside the tunnels, in either version of HTTP.
// Call Configure before the first tunnel.
func NewServer(opts h1server.Options) *Server {
	opts.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, tunnelKey{}, tunnelOf(conn))
	}
	opts.IsTrusted = func(conn net.Conn) bool { return tunnelOf(conn).isOfRun() }
	opts.OnIdle = func(conn net.Conn, idle bool) { tunnelOf(conn).Client.SetIdle(idle) }
	s := &Server{
		http1Server:  h1server.New(opts),
		http1Tunnels: newHandover(),
		http2:        &http2Servers{opts: opts, byLimits: map[h1server.Limits]http2Server{}},
	}
	s.stopped, s.stop = context.WithCancel(context.Background())
	s.config = &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{http2.NextProtoTLS, "http/1.1", "http/1.0"},
		GetCertificate: s.certificate,
		// Small first records let a browser on a slow link start early. Here each would only cost a system call.
		DynamicRecordSizingDisabled: true,
	}
	return s
}

// Configure sets the CA, which may be nil, and the limits. An open HTTP/2 connection keeps its limits.
func (s *Server) Configure(issuer *ca.Issuer, limits h1server.Limits) {
	s.issuer.Store(issuer)
	s.limits.Store(&limits)
	s.http1Server.SetLimits(limits)
}

// Run serves the opened tunnels until Shutdown is called.
func (s *Server) Run(ctx context.Context) {
	_ = s.http1Server.Serve(ctx, s.http1Tunnels) // Accept fails only at the shutdown
}

// Shutdown closes each tunnel when its requests have ended. It returns when none is left or ctx is done.
func (s *Server) Shutdown(ctx context.Context) {
	s.stop()
	_ = s.http1Tunnels.Close()
	var servers sync.WaitGroup
	servers.Go(func() { s.http1Server.Shutdown(ctx) })
	servers.Go(func() { s.http2.shutdown(ctx) })
	servers.Wait()
}

// issuerFor returns the CA that a client trusts, or nil.
func (s *Server) issuerFor(c *clientconn.Conn) *ca.Issuer {
	if c.Run != nil {
		return c.Run.Issuer
	}
	return s.issuer.Load()
}

// Check refuses a client's tunnel for whose target the CA cannot sign.
func (s *Server) Check(c *clientconn.Conn, t target.Target) error {
	issuer := s.issuerFor(c)
	if issuer == nil {
		return ErrNoCA
	}
	err := issuer.Check(t.Host)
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
	stop := context.AfterFunc(ctx, func() { http1.Reset(c.Conn) })
	limits := s.limits.Load()
	_ = c.SetDeadline(time.Now().Add(limits.HeaderTimeoutFor(t.isOfRun())))
	if t.isOfRun() {
		// Tunnels that a client has opened in advance must not keep others out for the whole of that longer time.
		c.SetUnused(limits.HeaderTimeout)
	}
	endWait := func() { _ = c.SetReadDeadline(time.Now()) }
	stopWatching := context.AfterFunc(s.stopped, endWait) //nolint:contextcheck // it is the server's, not the request's
	_ = accept()                                          // if this fails, so does the first read
	conn, failure := s.negotiate(ctx, t)
	c.SetIdle(false)
	stop()
	stopWatching()
	negotiated(failure)
	if failure == nil {
		_ = c.SetDeadline(time.Time{})
		if _, isHTTP1 := conn.(*tunnelConn); isHTTP1 {
			s.http1Tunnels.pass(conn)
		} else {
			t.sentPreface = make(chan bool, 1)
			c.SetFarewell(func() { sendGoAway(conn) })
			s.http2.pass(conn, *s.limits.Load())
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

// AwaitAbandoned follows Open. It reports whether the client has chosen HTTP/2, and then closed t without a word of it.
//
// That is ErrAbandoned, which Open leaves to the HTTP/2 server to find. libcurl does it if it is built with GnuTLS and
// distrusts the CA. A browser that connects in advance sends its preface at once.
func (s *Server) AwaitAbandoned(t *Tunnel) bool {
	if t.sentPreface == nil {
		return false
	}
	select {
	case sent := <-t.sentPreface:
		return !sent
	case <-s.stopped.Done():
		return false
	}
}
