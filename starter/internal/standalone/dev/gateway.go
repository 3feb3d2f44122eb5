package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// readGatewayEnv validates the variables that the worker inherits, so that an error surfaces before
// anything starts, and notes those that change the gateway's URL.
func readGatewayEnv(g *settings.Gateway, environ []string) error {
	cfg, err := config.Sources{Environ: append(workerEnv(environ),
		config.EnvPrefix+"ROLES="+string(config.RoleGateway),
		config.EnvPrefix+"INSTALLATION="+statedir.DevInstallation,
	)}.Load()
	if errors.Is(err, config.ErrNeedsTokens) {
		return fmt.Errorf("%w\n\"egressfleet dev\" runs without tokens; use \"egressfleet init\" and \"egressfleet up\"", err)
	}
	g.Host = cfg.Gateway.Host
	g.Certificate = cfg.Gateway.TLS.Certificate
	return err
}

// startWorker starts the worker, and waits until it is ready. It moves the gateway off its default port if that
// is taken, and retries because another run may take the port between the check and the worker's start.
func (r *runner) startWorker(ctx context.Context) error {
	gateway := &r.settings.Gateway
	for move := mustMove(ctx, gateway); ; move = true {
		if move {
			if err := r.moveGateway(ctx); err != nil {
				return err
			}
		}
		if err := r.settings.writeConfig(r.state); err != nil {
			return err
		}
		err := r.processes.StartWorker(ctx)
		if err == nil || !lostPort(gateway, err) {
			return err
		}
	}
}

// mustMove reports whether dev chose the port and the port is in use.
func mustMove(ctx context.Context, g *settings.Gateway) bool {
	if g.Explicit {
		return false
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", g.Address())
	if err == nil {
		_ = l.Close()
	}
	return err != nil
}

// lostPort reports whether the worker exited because the port was taken after mustMove.
func lostPort(g *settings.Gateway, exit error) bool {
	return !g.Explicit && strings.Contains(exit.Error(), config.BusyPortFix(config.EnvGatewayPort))
}

// moveGateway picks a free port for the gateway and announces it.
func (r *runner) moveGateway(ctx context.Context) error {
	g := &r.settings.Gateway
	port, err := sockets.FreePort(ctx)
	if err != nil {
		return err
	}
	r.logf("  port %d is in use, so the gateway uses port %d; set %s to choose one", g.Number, port, g.Setting)
	g.Number = port
	return nil
}
