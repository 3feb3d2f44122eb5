package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	diskInterval = time.Second
	// recoveryChecks is how many checks in a row must pass after the disk was full, so that a disk
	// at the limit does not print a line every second.
	recoveryChecks = 5
)

// FullDiskAdvice follows a *disk.FullError about a fleet that is running.
const FullDiskAdvice = "until you free some space, the fleet cannot save changes or repair proxies; " +
	"it continues some seconds later, without a restart. Do not delete its " + statedir.DatabaseFile + " files"

// withDiskSpace calls run unless the disk of dir is full. If run fails and the disk is full by
// then, the error says so: a child that dies of it cannot log the reason.
func withDiskSpace(dir string, run func() error) error {
	if full := disk.Check(dir); full != nil {
		return fmt.Errorf("%w, so nothing was started; at least %d MiB must be free", full, disk.MinFree>>20)
	}
	return explainFullDisk(dir, run())
}

// explainFullDisk adds to err that the disk of dir is full, if it is.
func explainFullDisk(dir string, err error) error {
	if full := disk.Check(dir); err != nil && full != nil {
		return fmt.Errorf("%w; free some space and run the command again\n%w", full, err)
	}
	return err
}

// watchDisk reports when the disk of the state directory fills up and when it has room again. The
// children keep running: Temporal and the worker retry their writes, and traffic needs none.
func (r *runner) watchDisk(ctx context.Context, check func(dir string) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(diskInterval)
		defer ticker.Stop()
		for checksToPass := 0; ; {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if full := check(r.state.Root()); full != nil {
				if checksToPass == 0 {
					r.logf("%v; %s", full, FullDiskAdvice)
				}
				checksToPass = recoveryChecks
			} else if checksToPass > 0 {
				checksToPass--
				if checksToPass == 0 {
					r.logf("the disk that holds %s has space again", r.state.Root())
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// discardUnfinishedDatabase removes a new database whose server died before it first responded.
// Temporal creates its tables only if the file is missing, so it could never open this one.
func (r *runner) discardUnfinishedDatabase(startErr error) error {
	if dead, ok := errors.AsType[*exitError](startErr); ok && dead.log == r.server.log {
		return errors.Join(startErr, r.state.RemoveDatabase())
	}
	return startErr
}

// CheckRunningDisk returns a *disk.FullError if "egressfleet dev" runs in the dev directory that
// the environment selects, and its disk is full.
func CheckRunningDisk() error {
	state := statedir.At(cmp.Or(os.Getenv(config.EnvDevDir), defaultDevDir))
	full := disk.Check(state.Root())
	if full != nil && logfile.HasWriter(state.Path(statedir.LogDir, statedir.ServerLog)) {
		return full
	}
	return nil
}
