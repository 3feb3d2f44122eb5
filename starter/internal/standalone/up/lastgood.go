package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// WithSettings calls start with the settings of the folder in the working directory. If that fails, and the settings
// have been edited since the fleet last started, it calls start again with those that the fleet last ran with.
//
// Checking the file would not be enough. A valid edit that awaits a restart can name a missing file or a busy port, and
// only a start shows that. start must have stopped whatever it has started before it returns an error.
func WithSettings(ctx context.Context, out io.Writer, start func(settings.Folder) error) error {
	var memory reload.Memory
	if statedir.At(folder.StateDir).HasFleet() {
		memory = folder.Memory()
	}
	cfg, err := settings.LoadFolder(os.Environ())
	last, isEdited := settings.LastGoodFolder(os.Environ(), memory, cfg.Text)
	if err == nil && isEdited {
		err = cfg.CheckSecretsDir(last)
	}
	if err == nil {
		cfg.Memory = memory
		err = start(cfg)
	}
	if err == nil || !isEdited || IsInUse(err) || ctx.Err() != nil {
		return err
	}
	_, _ = fmt.Fprintf(out, "warning: the start has failed: %v\n%s has changed; trying its last good version …\n",
		err, folder.SettingsFile)
	last.Failed = config.NewFailedStart(cfg.Text, err)
	return start(last)
}

// IsInUse reports whether a start has failed because another command has the folder.
func IsInUse(err error) bool {
	return errors.Is(err, statedir.ErrFolderInUse) || errors.Is(err, statedir.ErrLocked)
}
