package dev

import (
	"context"
	"errors"
	"os"

	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Settings configures Run.
type Settings struct {
	settings.Ports
	backend
	dir      string // absolute
	programs programs
	types    providertype.Table
}

// RunSettings returns the settings for Run from the environment and the flags of "egressfleet dev".
func RunSettings(types providertype.Table, providers, proxies string, beside []string) (Settings, error) {
	s, err := settingsFromEnv(os.Getenv)
	s.types = types
	if err == nil {
		err = readGatewayEnv(&s.Gateway, os.Environ())
	}
	if err == nil {
		s.backend, err = backend{providers: providers, proxies: proxies}.resolve(beside)
	}
	return s, err
}

func settingsFromEnv(getenv func(string) string) (Settings, error) {
	ports, portsErr := settings.DevPorts(getenv)
	dir, dirErr := statedir.DevPath(getenv)
	return Settings{Ports: ports, dir: dir}, errors.Join(portsErr, dirErr)
}

// programs holds the paths of the child processes.
type programs struct{ temporal, worker, backend string }

// findPrograms reports every missing program, and how to get it.
func (s *Settings) findPrograms(ctx context.Context) error {
	var errs [3]error
	s.programs.temporal, errs[0] = companion.Temporal(ctx)
	s.programs.worker, errs[1] = companion.Worker()
	if s.ephemeral() {
		s.programs.backend, errs[2] = companion.Find(s.beside[0])
	}
	return errors.Join(errs[:]...)
}
