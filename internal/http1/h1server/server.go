// Package h1server serves an http.Handler on HTTP/1 connections, with the codec of package http1.
//
// A handler can treat it like the server of net/http, except that:
//
//   - Headers keep their layout (http1.LayoutKey), and a response can have any reason phrase (StatusWriter).
//   - The request's body can be read during the response, but not after the handler has returned. If some of it
//     is left unread, the connection closes.
//   - A request has the context of its connection, which does not end when the handler returns.
//   - Trailers need http.TrailerPrefix, and no Content-Type is guessed.
package h1server

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// acceptRetryDelay is the wait after Accept has failed, usually for lack of file descriptors.
const acceptRetryDelay = 100 * time.Millisecond

// Limits bounds what a client may take. A timeout of 0 is no limit.
type Limits struct {
	HeaderTimeout  time.Duration
	IdleTimeout    time.Duration // between requests
	MaxHeaderBytes int
}

// HeaderTimeoutFor returns how long a client may take for the head of a request, or for a handshake.
//
// HeaderTimeout is short so that a stranger cannot hold connections. A trusted client that misses it is merely busy.
func (l Limits) HeaderTimeoutFor(isTrusted bool) time.Duration {
	if isTrusted {
		return l.IdleTimeout
	}
	return l.HeaderTimeout
}

// Options configures a Server.
type Options struct {
	Handler http.Handler
	Limits  Limits
	Logger  *slog.Logger
	// ConnContext, if set, returns the context for a connection's requests.
	ConnContext func(context.Context, net.Conn) context.Context
	// IsTrusted, if set, reports whether a connection gets IdleTimeout in place of HeaderTimeout.
	IsTrusted func(net.Conn) bool
	// OnIdle, if set, is called with true after a response, and with false once the next head has been read.
	// A read deadline that is set between the two applies until that head begins.
	OnIdle func(conn net.Conn, idle bool)
	// OnMalformed, if set, is called for a request that the server refuses itself, with the context of its connection.
	OnMalformed func(ctx context.Context, status int, problem error)
}

// Server serves connections until they close or are hijacked.
type Server struct {
	opts     Options
	limits   atomic.Pointer[Limits]
	stopping atomic.Bool   // written under mu
	drained  chan struct{} // closed when it is stopping and has no connection

	mu    sync.Mutex
	conns map[*conn]bool // whether each has a request
}

// New returns a Server.
func New(opts Options) *Server {
	s := &Server{opts: opts, drained: make(chan struct{}), conns: map[*conn]bool{}}
	s.SetLimits(opts.Limits)
	return s
}

// SetLimits applies to every connection from its next request on.
func (s *Server) SetLimits(l Limits) { s.limits.Store(&l) }

// Serve accepts connections until l is closed, and returns that error. Their requests end with ctx.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	failing := false
	for {
		socket, err := l.Accept()
		if err == nil {
			failing = false
			go s.serve(ctx, socket)
			continue
		}
		if errno, ok := errors.AsType[syscall.Errno](err); !ok || !errno.Temporary() {
			return err
		}
		if !failing {
			s.opts.Logger.WarnContext(ctx, "cannot accept connections; retrying", slog.String("error", err.Error()))
		}
		failing = true
		<-time.After(acceptRetryDelay)
	}
}

// Shutdown closes each connection once it has no request. It returns when none is left or ctx is done.
// The caller closes the listener.
func (s *Server) Shutdown(ctx context.Context) {
	s.mu.Lock()
	wasStopping := s.stopping.Swap(true)
	if !wasStopping && len(s.conns) == 0 {
		close(s.drained)
	}
	for c, busy := range s.conns {
		if !busy {
			go c.socket.Close() // closing TLS can block
		}
	}
	s.mu.Unlock()
	select {
	case <-s.drained:
	case <-ctx.Done():
	}
}

// Close closes the connections that are left after Shutdown.
func (s *Server) Close() {
	s.mu.Lock()
	left := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range left {
		_ = c.socket.Close()
	}
}

// track records whether c has a request, unless the server is stopping.
func (s *Server) track(c *conn, busy bool) (running bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		return false
	}
	s.conns[c] = busy
	return true
}

func (s *Server) untrack(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, tracked := s.conns[c]
	delete(s.conns, c)
	if tracked && len(s.conns) == 0 && s.stopping.Load() {
		close(s.drained)
	}
}
