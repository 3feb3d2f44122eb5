package standalone

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	defaultDevDir = ".dev"

	defaultMetricsPort = 9464
	defaultUIPort      = 8233
	defaultEchoPort    = 8443
	defaultGatewayPort = 8888
)

// Settings configures Run and Clean. Up derives its own from the folder.
type Settings struct {
	dir      string // absolute
	command  string // the CLI's name in hints
	programs programs
	durable  bool // a machine crash must not lose commits
	api      portSetting
	metrics  portSetting
	temporal portSetting
	ui       portSetting
	echo     portSetting
	gateway  gatewaySettings
	forget   []string // providers that Clean may leave unverified
	backend
}

// portSetting is a loopback port and the environment variable that sets it.
type portSetting struct {
	variable string
	name     string
	port     int
}

func (p portSetting) address() string { return net.JoinHostPort(env.Loopback, strconv.Itoa(p.port)) }

func (p portSetting) listen(ctx context.Context) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", p.address())
	if err != nil {
		return nil, fmt.Errorf("port %d for %s is in use on %s: free it, or set %s to another port (%w)",
			p.port, p.name, env.Loopback, p.variable, err)
	}
	return l, nil
}

func (p portSetting) checkFree(ctx context.Context) error {
	l, err := p.listen(ctx)
	if err != nil {
		return err
	}
	return l.Close()
}

// RunSettings returns the settings for Run from the environment and the flags of "egressfleet dev".
func RunSettings(providers, proxies string, beside []string) (Settings, error) {
	s, err := settingsFromEnv(os.Getenv)
	if err == nil {
		err = s.gateway.readEnv(os.Environ())
	}
	if err == nil {
		s.backend, err = backend{providers: providers, proxies: proxies}.resolve(beside)
	}
	return s, err
}

// CleanSettings returns the settings for Clean from the environment and the flags of "dev clean".
func CleanSettings(providers string, forget ...string) (Settings, error) {
	s, err := settingsFromEnv(os.Getenv)
	s.forget = forget
	if err == nil && providers != "" {
		s.providers, err = filepath.Abs(providers)
	}
	return s, err
}

func settingsFromEnv(getenv func(string) string) (Settings, error) {
	s := Settings{
		command:  os.Args[0],
		api:      portSetting{config.EnvAPIPort, "the API", env.DefaultAPIPort},
		metrics:  portSetting{config.EnvMetricsPort, "metrics", defaultMetricsPort},
		temporal: portSetting{config.EnvTemporalPort, "Temporal", env.DefaultTemporalPort},
		ui:       portSetting{config.EnvUIPort, "the Web UI", defaultUIPort},
		echo:     portSetting{config.EnvEchoPort, "the echo server", defaultEchoPort},
		gateway: gatewaySettings{
			portSetting: portSetting{config.EnvGatewayPort, "the gateway", defaultGatewayPort},
			explicit:    getenv(config.EnvGatewayPort) != "", host: env.Loopback,
		},
	}
	var errs []error
	for _, p := range s.ports() {
		var err error
		p.port, err = env.Port(getenv, p.variable, p.port)
		errs = append(errs, err)
	}
	errs = append(errs, s.checkDistinct())
	var err error
	s.dir = getenv(config.EnvDevDir)
	if s.dir == "" {
		s.dir = defaultDevDir
	}
	if s.dir, err = filepath.Abs(s.dir); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", config.EnvDevDir, err))
	}
	return s, errors.Join(errs...)
}

// programs holds the paths of the child processes.
type programs struct{ temporal, worker, backend string }

// findPrograms reports every missing program, and how to get it.
func (s *Settings) findPrograms(ctx context.Context, state *statedir.Dir) error {
	var errs [3]error
	s.programs.temporal, errs[0] = companion.TemporalFor(ctx, state.Path(statedir.DatabaseFile))
	s.programs.worker, errs[1] = companion.Worker()
	if s.ephemeral() {
		s.programs.backend, errs[2] = companion.Find(s.beside[0])
	}
	return errors.Join(errs[:]...)
}

// ports returns the ports that must be free.
func (s *Settings) ports() []*portSetting {
	ports := []*portSetting{&s.api, &s.metrics, &s.temporal, &s.ui, &s.echo}
	if s.gateway.explicit {
		ports = append(ports, &s.gateway.portSetting)
	}
	return ports
}

func (s *Settings) checkDistinct() error {
	taken := map[int]string{}
	for _, p := range s.ports() {
		if other, duplicate := taken[p.port]; duplicate {
			return fmt.Errorf("%s: \"%d\" is already used by %s", p.variable, p.port, other)
		}
		taken[p.port] = p.variable
	}
	return nil
}

// checkFree reports every port that is already in use.
func (s *Settings) checkFree(ctx context.Context) error {
	var errs []error
	for _, p := range s.ports() {
		errs = append(errs, p.checkFree(ctx))
	}
	return errors.Join(errs...)
}
