package standalone

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// errGatewayPortTaken reports that the worker could not bind a gateway port that dev had chosen.
var errGatewayPortTaken = errors.New("the gateway's port is in use")

// gatewaySettings is the address of the worker's gateway.
type gatewaySettings struct {
	portSetting
	explicit    bool   // the user chose the port, so dev must not pick another
	host        string // a loopback address
	certificate string // empty without TLS
}

// readEnv validates the variables that the worker inherits, so that an error surfaces before
// anything starts, and notes those that change the gateway's URL.
func (g *gatewaySettings) readEnv(environ []string) error {
	cfg, err := config.Sources{Environ: append(workerEnv(environ),
		config.EnvPrefix+"ROLES="+string(config.RoleGateway), config.EnvPrefix+"INSTALLATION="+devInstallation,
	)}.Load()
	if err != nil && strings.Contains(err.Error(), "api.tokensFile") {
		return fmt.Errorf("%w\n\"egressfleet dev\" runs without tokens; use \"egressfleet init\" and \"egressfleet up\"", err)
	}
	g.host = cfg.Gateway.Host
	g.certificate = cfg.Gateway.TLS.Certificate
	return err
}

func (g *gatewaySettings) address() string {
	return config.Listen{Host: g.host, Port: g.port}.Address()
}

func (g *gatewaySettings) url() string {
	if g.certificate != "" {
		return "https://" + g.address()
	}
	return "http://" + g.address()
}

// curlFlags returns the flags that make curl trust the gateway.
func (g *gatewaySettings) curlFlags() string {
	if g.certificate == "" {
		return ""
	}
	return " --proxy-cacert '" + strings.ReplaceAll(g.certificate, "'", `'\''`) + "'"
}

// mustMove reports whether dev chose the port and the port is in use.
func (g *gatewaySettings) mustMove(ctx context.Context) bool {
	if g.explicit {
		return false
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", g.address())
	if err == nil {
		_ = l.Close()
	}
	return err != nil
}

// lostPort reports whether the worker exited because the port was taken after mustMove.
func (g *gatewaySettings) lostPort(exit error) bool {
	return !g.explicit && strings.Contains(exit.Error(), "set "+config.EnvGatewayPort+" to another port")
}

// moveGateway picks a free port for the gateway and announces it.
func (r *runner) moveGateway(ctx context.Context) error {
	g := &r.settings.gateway
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(env.Loopback, "0"))
	if err != nil {
		return err
	}
	port := l.Addr().(*net.TCPAddr).Port //nolint:forcetypeassert // a TCP listener
	r.logf("  port %d is in use, so the gateway uses port %d; set %s to choose one", g.port, port, g.variable)
	g.port = port
	return l.Close()
}
