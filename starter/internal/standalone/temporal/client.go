package temporal

import (
	"context"
	"log/slog"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
)

// Dial connects to the server, ignoring the TEMPORAL_* variables.
func (s Server) Dial(ctx context.Context) (client.Client, error) {
	server := config.Server{Options: client.Options{HostPort: s.Address(), Namespace: Namespace}}
	server.RequireOwner()
	server.Options.Logger = log.NewStructuredLogger(slog.New(slog.DiscardHandler))
	s.Keys.Secure(&server.Options)
	return server.Dial(ctx)
}

// Await waits until Temporal responds.
func (s Server) Await(ctx context.Context) error {
	return wait.Poll(ctx, func(ctx context.Context) error {
		c, err := s.Dial(ctx)
		if err == nil {
			c.Close()
		}
		return err
	})
}

// WithFleet calls use with a client of the Temporal server.
func (s Server) WithFleet(ctx context.Context, use func(*fleet.Client) error) error {
	c, err := s.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(fleet.New(c, "", fleet.WithDataConverter(s.Keys.DataConverter())))
}
