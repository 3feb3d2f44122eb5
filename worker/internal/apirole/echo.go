package apirole

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// ServeEcho starts the echo server, and returns it as the probe target for local proxies.
func ServeEcho(ctx context.Context, cfg config.Echo, life *lifecycle.Process, log *slog.Logger) (probe.Target, error) {
	s, err := echo.New()
	if err != nil {
		return probe.Target{}, fmt.Errorf("certificate of the echo target: %w", err)
	}
	if cfg.Certificate != "" {
		if err := s.WriteCertificate(cfg.Certificate); err != nil {
			return probe.Target{}, fmt.Errorf("echo.certificate (%s): %w", config.EnvEchoCertificate, err)
		}
	}
	l, err := life.Listen(ctx, cfg.Listen(), "the echo target", config.EnvEchoPort)
	if err != nil {
		return probe.Target{}, err
	}
	life.Serve(ctx, "echo target", lifecycle.UntilHandOver, func(ctx context.Context) error {
		return s.Serve(ctx, l, log)
	})
	bound, err := netip.ParseAddrPort(l.Addr().String())
	if err != nil {
		return probe.Target{}, err
	}
	return probe.Target{Host: bound.Addr().String(), Port: int(bound.Port()), Roots: s.Roots()}, nil
}
