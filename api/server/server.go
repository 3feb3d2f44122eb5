// Package server serves the HTTP API described by api/openapi.yaml, and the web UI.
package server

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/middleware"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/pooluse"
)

// Server serves the HTTP API of one fleet.
type Server struct {
	echo     *echo.Echo
	rest     *restHandler
	status   *statusHandler
	view     *fleetview.View
	ownsView bool              // and poolUse
	poolUse  *pooluse.Reporter // may be nil
	auth     *auth.Authenticator
	watchers *auth.WaitSlots // discovery's long polls and event streams
	stopping chan struct{}   // closed when shutdown begins
	log      *slog.Logger
	limits   Limits
	tls      *tls.Config
}

// New returns a Server. It makes no calls to fleet.
func New(fleet Fleet, opts Options) *Server {
	opts = opts.withDefaults()
	s := &Server{
		echo: newRouter(opts), view: opts.View, ownsView: opts.View == nil, poolUse: opts.PoolUse,
		auth: newAuthenticator(opts), watchers: new(auth.WaitSlots), stopping: make(chan struct{}),
		log: opts.Logger, limits: opts.Limits, tls: opts.TLS,
	}
	if s.ownsView {
		s.view = fleetview.New(fleet, fleetview.Options{
			Policy: opts.Feedback, Metrics: opts.FeedbackMetrics, Logger: opts.Logger, Clock: opts.Clock,
		})
		s.poolUse = pooluse.New(s.view, fleet.UsePool, opts.Logger)
		if opts.Metrics != nil {
			opts.Metrics.MustRegister(s.view)
		}
	}
	s.registerRoutes(fleet, opts)
	return s
}

func newAuthenticator(opts Options) *auth.Authenticator {
	var logoutsFile string
	if opts.StateDir != "" {
		logoutsFile = filepath.Join(opts.StateDir, "logouts.json")
	}
	return auth.New(auth.Options{
		Keys:         opts.Keys,
		Users:        opts.users,
		Clock:        opts.Clock,
		Installation: opts.Installation,
		Logouts:      auth.NewLogouts(logoutsFile, opts.Clock, opts.Logger),
	})
}

// Status returns what /v1/status would tell a token that may see everything, without the traffic of other gateways.
func (s *Server) Status(ctx context.Context) v1.FleetStatus { return s.status.OwnStatus(ctx) }

// Handler returns the routes. Discovery responds 503 until Run has loaded the proxy list.
func (s *Server) Handler() http.Handler { return middleware.Normalize(s.echo) }

// Watched reports whether a client is waiting for discovery to change.
func (s *Server) Watched() bool { return s.watchers.InUse() > 0 || s.rest.Watched() }

// Run serves on listener and refreshes the proxy list until ctx is done. It then closes the
// listener and waits for requests in flight. It returns nil after a clean shutdown.
func (s *Server) Run(ctx context.Context, listener net.Listener) error {
	// The background work outlives ctx, because draining requests still depend on it.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { s.runBackground(background) })
	defer wg.Wait()
	defer stop()

	server := s.httpServer()
	served := make(chan error, 1)
	go func() { served <- s.serve(server, listener) }()
	select {
	case err := <-served:
		return errors.Join(err, server.Close())
	case <-ctx.Done():
		close(s.stopping)
		err := s.shutdown(context.WithoutCancel(ctx), server)
		if serveErr := <-served; !errors.Is(serveErr, http.ErrServerClosed) {
			err = errors.Join(err, serveErr)
		}
		return err
	}
}

func (s *Server) runBackground(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	if s.ownsView {
		wg.Go(func() { s.view.Run(ctx, s.Watched) })
		if s.poolUse != nil {
			wg.Go(func() { s.poolUse.Run(ctx) })
		}
	}
	s.auth.Run(ctx)
}

func (s *Server) serve(server *http.Server, listener net.Listener) error {
	if s.tls == nil {
		return server.Serve(listener)
	}
	server.TLSConfig = s.tls.Clone()
	return server.ServeTLS(listener, "", "")
}

func (s *Server) shutdown(ctx context.Context, server *http.Server) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.Shutdown)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		return errors.Join(err, server.Close())
	}
	return nil
}

func (s *Server) httpServer() *http.Server {
	return &http.Server{
		Handler:           s.Handler(),
		ConnContext:       peer.Remember,
		ReadHeaderTimeout: s.limits.ReadHeader,
		ReadTimeout:       s.limits.Read,
		WriteTimeout:      s.limits.Write,
		IdleTimeout:       s.limits.Idle,
		MaxHeaderBytes:    s.limits.HeaderBytes,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelDebug), // mostly client disconnects
	}
}
