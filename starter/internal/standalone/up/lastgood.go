package up

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// withFallback calls start with cfg. If that fails, and the settings have been edited since the fleet last started, it
// calls start again with those that the fleet last ran with. A new fleet gets no last good version of any file.
//
// Checking the file would not be enough. A valid edit that awaits a restart can name a missing file or a busy port, and
// only a start shows that. start must have stopped whatever it has started before it returns an error.
func withFallback(ctx context.Context, cfg settings.Folder, out io.Writer, start func(settings.Folder) error) error {
	if !statedir.At(folder.StateDir).HasFleet() {
		cfg.Memory = nil
	}
	hasFallenBack := cfg.IsLastGood() && cfg.Memory != nil
	if cfg.Fault != nil && !hasFallenBack {
		return cfg.Fault
	}
	err := start(cfg)
	if err == nil || hasFallenBack || IsInUse(err) || ctx.Err() != nil {
		return err
	}
	last := cfg.FallBack(err)
	if !last.IsLastGood() {
		return err
	}
	_, _ = fmt.Fprintf(out, "the start has failed, and %s has changed; trying its last good version …\n",
		folder.SettingsFile)
	return start(last)
}

// IsInUse reports whether a start has failed because another command has the folder.
func IsInUse(err error) bool {
	return errors.Is(err, statedir.ErrFolderInUse) || errors.Is(err, statedir.ErrLocked)
}
