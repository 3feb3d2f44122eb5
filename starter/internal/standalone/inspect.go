package standalone

import (
	"context"
	"os"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// These functions read the folder in the working directory as Up does, and change nothing.

// LoadFolder returns the folder's settings.
func LoadFolder() (config.Config, error) {
	f, err := loadFolder(os.Environ())
	return f.Config, err
}

// LoadPoolFile returns the objects in the Pool file, which is optional.
func LoadPoolFile() ([]manifest.Entry, error) { return folderConfig{}.manifest() }

// CheckPorts reports the ports that Up could not listen on.
func CheckPorts(ctx context.Context, cfg config.Config) error {
	s, err := folderConfig{Config: cfg}.settings(os.Getenv)
	if err != nil {
		return err
	}
	return s.checkFree(ctx)
}
