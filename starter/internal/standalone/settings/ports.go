package settings

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

const (
	defaultMetricsPort = 9464
	defaultUIPort      = 8233
	defaultEchoPort    = 8443
	defaultGatewayPort = 8888
)

// Port is a loopback port.
type Port struct {
	Setting string // the variable or key that chooses the number
	Name    string // such as "the API"
	Number  int
}

// Address returns the host and port.
func (p Port) Address() string { return net.JoinHostPort(env.Loopback, strconv.Itoa(p.Number)) }

// Listen opens the port. Its error names the setting to change.
func (p Port) Listen(ctx context.Context) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", p.Address())
	if err != nil {
		return nil, fmt.Errorf("port %d for %s is in use on %s: free it, or set %s to another port (%w)",
			p.Number, p.Name, env.Loopback, p.Setting, err)
	}
	return l, nil
}

// CheckFree fails if the port is in use.
func (p Port) CheckFree(ctx context.Context) error {
	l, err := p.Listen(ctx)
	if err != nil {
		return err
	}
	return l.Close()
}

// Ports are those of a fleet's processes.
type Ports struct {
	API, Metrics, Temporal, UI, Echo Port
	Gateway                          Gateway
}

// DevPorts returns the ports of "egressfleet dev", which only the environment sets.
func DevPorts(getenv func(string) string) (Ports, error) {
	s := Ports{
		API:      Port{config.EnvAPIPort, "the API", env.DefaultAPIPort},
		Metrics:  Port{config.EnvMetricsPort, "metrics", defaultMetricsPort},
		Temporal: Port{config.EnvTemporalPort, "Temporal", env.DefaultTemporalPort},
		UI:       Port{config.EnvUIPort, "the Web UI", defaultUIPort},
		Echo:     Port{config.EnvEchoPort, "the echo server", defaultEchoPort},
		Gateway: Gateway{
			Port:     Port{config.EnvGatewayPort, "the gateway", defaultGatewayPort},
			Explicit: getenv(config.EnvGatewayPort) != "", Host: env.Loopback,
		},
	}
	var errs []error
	for _, p := range s.all() {
		var err error
		p.Number, err = env.Port(getenv, p.Setting, p.Number)
		errs = append(errs, err)
	}
	errs = append(errs, s.checkDistinct())
	return s, errors.Join(errs...)
}

// all returns the ports that must be free.
func (s *Ports) all() []*Port {
	ports := []*Port{&s.API, &s.Metrics, &s.Temporal, &s.UI, &s.Echo}
	if s.Gateway.Explicit {
		ports = append(ports, &s.Gateway.Port)
	}
	return ports
}

func (s *Ports) checkDistinct() error {
	taken := map[int]string{}
	for _, p := range s.all() {
		if other, duplicate := taken[p.Number]; duplicate {
			return fmt.Errorf("%s: \"%d\" is already used by %s", p.Setting, p.Number, other)
		}
		taken[p.Number] = p.Setting
	}
	return nil
}

// CheckFree reports every port that is already in use.
func (s *Ports) CheckFree(ctx context.Context) error {
	var errs []error
	for _, p := range s.all() {
		errs = append(errs, p.CheckFree(ctx))
	}
	return errors.Join(errs...)
}
