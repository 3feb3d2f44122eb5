package intercept

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/http1/h1server"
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

// http2Conn is the TLS in a run's tunnel, with the start of HTTP/2 read ahead. net/http waits only ten seconds for the
// preface and two more for the first frame, and has no setting for either. It recognises TLS by the embedded methods.
type http2Conn struct {
	*tls.Conn
	pending []byte
}

// awaitPreface reads the preface, and the header of the SETTINGS frame that follows it (RFC 9113, section 3.4).
func (c *http2Conn) awaitPreface() error {
	const frameHeaderSize = 9
	start := make([]byte, len(http2.ClientPreface)+frameHeaderSize)
	n, err := io.ReadFull(c.Conn, start)
	c.pending = start[:n]
	return err
}

func (c *http2Conn) Read(p []byte) (int, error) {
	if len(c.pending) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.pending)
	c.pending = c.pending[n:]
	return n, nil
}

// http2Servers has a server for each set of limits that has been in force, because net/http cannot change those of a
// running one.
type http2Servers struct {
	opts    h1server.Options
	serving sync.WaitGroup

	mu       sync.Mutex
	byLimits map[h1server.Limits]http2Server
	stopped  bool
}

type http2Server struct {
	*http.Server
	tunnels *handover
}

// pass has conn served within limits, or closes it after a shutdown.
func (s *http2Servers) pass(conn net.Conn, limits h1server.Limits) {
	server, running := s.server(limits)
	if !running {
		_ = conn.Close()
		return
	}
	server.tunnels.pass(conn)
}

func (s *http2Servers) server(limits h1server.Limits) (_ http2Server, running bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	server, exists := s.byLimits[limits]
	if exists || s.stopped {
		return server, !s.stopped
	}
	opts := s.opts
	opts.Limits = limits
	server = http2Server{Server: newHTTP2Server(opts), tunnels: newHandover()}
	s.byLimits[limits] = server
	s.serving.Go(func() { _ = server.Serve(server.tunnels) }) // Accept fails only at the shutdown
	return server, true
}

func (s *http2Servers) shutdown(ctx context.Context) {
	var servers sync.WaitGroup
	s.mu.Lock()
	s.stopped = true
	for _, server := range s.byLimits {
		servers.Go(func() { _ = server.Shutdown(ctx) })
	}
	s.mu.Unlock()
	servers.Wait()
	s.serving.Wait()
}

// newHTTP2Server returns a server with the same handler, limits and hooks as that for HTTP/1.
func newHTTP2Server(opts h1server.Options) *http.Server {
	warnings := slog.NewLogLogger(opts.Logger.Handler(), slog.LevelWarn)
	return &http.Server{
		Handler:           opts.Handler,
		ReadHeaderTimeout: opts.Limits.HeaderTimeout,
		IdleTimeout:       opts.Limits.IdleTimeout,
		MaxHeaderBytes:    opts.Limits.MaxHeaderBytes,
		ConnContext:       opts.ConnContext,
		ConnState: func(conn net.Conn, state http.ConnState) {
			tunnelOf(conn).notePreface(state)
			opts.OnIdle(conn, state == http.StateIdle)
		},
		ErrorLog: log.New(panicsOnly{warnings.Writer()}, "", 0),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          maxStreams,
			MaxReadFrameSize:              relay.MaxFrameSize,
			MaxReceiveBufferPerStream:     uploadWindow,
			MaxReceiveBufferPerConnection: connectionWindow,
			WriteByteTimeout:              opts.Limits.IdleTimeout,
		},
		DisableGeneralOptionsHandler: true,
	}
}

// sendGoAway asks the client of an idle connection to open no further stream, and promises to serve those that are on
// their way (RFC 9113, section 6.8). net/http can say that only to all its connections at once.
//
// The server writes nothing on an idle connection but single short frames, and TLS keeps two writes apart.
func sendGoAway(conn net.Conn) {
	const lastPossibleStream = 1<<31 - 1
	_ = http2.NewFramer(conn, nil).WriteGoAway(lastPossibleStream, http2.ErrCodeNo, nil)
}

// notePreface takes each state of t's HTTP/2 connection. That is new until its preface has arrived, or it is closed.
func (t *Tunnel) notePreface(state http.ConnState) {
	if state == http.StateNew {
		return
	}
	select {
	case t.sentPreface <- state != http.StateClosed:
	default: // an earlier state has told
	}
}

// panicsOnly drops the server's complaints about clients, some of which quote what was sent.
type panicsOnly struct{ log io.Writer }

func (w panicsOnly) Write(message []byte) (int, error) {
	if bytes.HasPrefix(message, []byte("http: panic")) || bytes.HasPrefix(message, []byte("http2: panic")) {
		return w.log.Write(message)
	}
	return len(message), nil
}
