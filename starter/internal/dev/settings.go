package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

const (
	defaultDevDir  = ".dev"
	temporalBinary = "temporal"
	workerBinary   = "worker"

	defaultMetricsPort = 9464
	defaultUIPort      = 8233
	defaultEchoPort    = 8443
)

// Settings are what the variables say about a run on this machine.
type Settings struct {
	dir      string // absolute
	binaries string // where this program is, and beside it the others
	api      devPort
	metrics  devPort
	temporal devPort
	ui       devPort
	echo     devPort
	devBackend
}

// devPort is a port on loopback, what it is for and the variable that moves it.
type devPort struct {
	variable string
	what     string
	port     int
}

func (p devPort) address() string { return net.JoinHostPort(env.Loopback, strconv.Itoa(p.port)) }

// RunSettings returns the settings for Run from the environment and the flags of "starter dev".
func RunSettings(providers, proxies string, beside []string) (Settings, error) {
	s, err := devSettingsFrom(os.Getenv)
	if err == nil {
		s.devBackend, err = devBackend{providers: providers, proxies: proxies}.absolute(beside)
	}
	return s, err
}

// CleanSettings returns the settings for Clean from the environment and an optional providers file.
func CleanSettings(providers string) (Settings, error) {
	s, err := devSettingsFrom(os.Getenv)
	if err == nil && providers != "" {
		s.providers, err = filepath.Abs(providers)
	}
	return s, err
}

// devSettingsFrom reads the variables. Errors name the variable and the value.
func devSettingsFrom(getenv func(string) string) (Settings, error) {
	s := Settings{
		api:      devPort{config.EnvAPIPort, "the API", env.DefaultAPIPort},
		metrics:  devPort{config.EnvMetricsPort, "metrics", defaultMetricsPort},
		temporal: devPort{config.EnvTemporalPort, "Temporal", env.DefaultTemporalPort},
		ui:       devPort{config.EnvUIPort, "the Web UI", defaultUIPort},
		echo:     devPort{config.EnvEchoPort, "the echo target of probes", defaultEchoPort},
	}
	var faults []error
	for _, p := range s.ports() {
		var err error
		p.port, err = env.Port(getenv, p.variable, p.port)
		faults = append(faults, err)
	}
	faults = append(faults, s.checkDistinct())
	var err error
	s.dir = getenv(config.EnvDevDir)
	if s.dir == "" {
		s.dir = defaultDevDir
	}
	if s.dir, err = filepath.Abs(s.dir); err != nil {
		faults = append(faults, fmt.Errorf("%s: %w", config.EnvDevDir, err))
	}
	self, err := os.Executable()
	s.binaries = filepath.Dir(self)
	return s, errors.Join(append(faults, err)...)
}

func (s *Settings) ports() []*devPort {
	return []*devPort{&s.api, &s.metrics, &s.temporal, &s.ui, &s.echo}
}

func (s *Settings) checkDistinct() error {
	taken := map[int]string{}
	for _, p := range s.ports() {
		if other, twice := taken[p.port]; twice {
			return fmt.Errorf("%s: \"%d\" is the port of %s, too", p.variable, p.port, other)
		}
		taken[p.port] = p.variable
	}
	return nil
}

// checkFree returns an error about every port that something else listens on.
func (s *Settings) checkFree(ctx context.Context) error {
	var faults []error
	for _, p := range s.ports() {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", p.address())
		if err != nil {
			faults = append(faults, fmt.Errorf(
				"port %d for %s is in use on %s: stop what uses it, or set %s to another port (%w)",
				p.port, p.what, env.Loopback, p.variable, err))
			continue
		}
		_ = l.Close()
	}
	return errors.Join(faults...)
}
