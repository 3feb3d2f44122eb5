package server

import (
	"context"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/internal/access"
)

// WithUsers returns o with a replacement for the operating system's knowledge of who has connected.
func (o Options) WithUsers(users auth.Users) Options {
	o.users = users
	return o
}

// Refresh loads the bans and the proxies.
func (s *Server) Refresh(ctx context.Context) {
	s.view.Bans().Load(ctx)
	s.view.Refresh(ctx)
}

// RunBackground is Run without a listener.
func (s *Server) RunBackground(ctx context.Context) { s.runBackground(ctx) }

// RefreshList loads only the proxies.
func (s *Server) RefreshList(ctx context.Context) { s.view.Refresh(ctx) }

// SendReports flushes the queued reports.
func (s *Server) SendReports(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	s.view.Bans().Run(ctx, func() bool { return false })
}

// Waiting returns the number of open long polls and event streams.
func (s *Server) Waiting() int { return s.watchers.InUse() }

// TakeSlots permanently takes n wait slots for the grant in ctx.
func (s *Server) TakeSlots(ctx context.Context, n int) error {
	for range n {
		if _, err := s.watchers.Acquire(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) Routes() echo.Routes { return s.echo.Router().Routes() }

func QueryParameters() map[string][]string {
	names := map[string][]string{}
	for name, o := range operations {
		names[name] = o.query
	}
	return names
}

func Scopes() map[string]access.Scope {
	scopes := map[string]access.Scope{}
	for name, o := range operations {
		scopes[name] = o.scope
	}
	return scopes
}

func (s *Server) HTTPServer() *http.Server { return s.httpServer() }
