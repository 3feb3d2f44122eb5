package statedir

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/egressfleet/egressfleet/internal/config"
)

const (
	// DefaultDevDir is the state directory of "egressfleet dev", unless the environment selects another.
	DefaultDevDir = ".dev"
	// DevInstallation is the mark on the instances of every dev directory.
	DevInstallation = "dev"
)

// DevPath returns the absolute path of the dev directory that the environment selects.
func DevPath(getenv func(string) string) (string, error) {
	dir, err := filepath.Abs(cmp.Or(getenv(config.EnvDevDir), DefaultDevDir))
	if err != nil {
		return "", fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	return dir, nil
}
