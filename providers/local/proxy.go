package local

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	dialTimeout       = 10 * time.Second // includes name resolution
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 5 * time.Minute // no traffic in either direction
	maxHeaderBytes    = 64 << 10
)

// proxyServer is the HTTP server around the forward proxy.
type proxyServer struct {
	http    *http.Server
	handler *proxyHandler
}

func newProxyServer(listenAddr net.Addr, login loginHash, log *slog.Logger) *proxyServer {
	handler := newProxyHandler(newDialer(listenAddr).DialContext, login)
	return &proxyServer{
		handler: handler,
		http: &http.Server{
			Handler:           handler,
			ReadHeaderTimeout: readHeaderTimeout,
			IdleTimeout:       idleTimeout,
			MaxHeaderBytes:    maxHeaderBytes,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		},
	}
}

// Serve runs the forward proxy on l and closes it. When ctx is done, Serve shuts down gracefully
// and returns nil. Other loopback backends use it, such as the fake Compute Engine.
func Serve(ctx context.Context, l net.Listener, log *slog.Logger) error {
	s := newProxyServer(l.Addr(), nil, log)
	serveErr := make(chan error, 1)
	go func() { serveErr <- s.serve(l) }()
	select {
	case <-ctx.Done():
		s.shutdown(context.WithoutCancel(ctx), shutdownGrace)
		return <-serveErr
	case err := <-serveErr:
		return err
	}
}

func (s *proxyServer) serve(l net.Listener) error {
	err := s.http.Serve(loopbackListener{l})
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// shutdown waits up to grace for active requests and tunnels, then closes the server.
func (s *proxyServer) shutdown(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if err := s.http.Shutdown(ctx); err == nil {
		s.handler.wait(ctx)
	}
	_ = s.http.Close()
}
