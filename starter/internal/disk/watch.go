package disk

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	diskInterval = time.Second
	// recoveryChecks is how many checks in a row must pass after the disk was full, so that a disk
	// at the limit does not print a line every second.
	recoveryChecks = 5
)

// FullAdvice follows a *FullError about a fleet that is running.
const FullAdvice = "until you free some space, the fleet cannot save changes or repair proxies; " +
	"it continues some seconds later, without a restart. Do not delete its " + statedir.DatabaseFile + " files"

// WithSpace calls run unless the disk of dir is full. If run fails and the disk is full by
// then, the error says so: a child that dies of it cannot log the reason.
func WithSpace(dir string, run func() error) error {
	if full := Check(dir); full != nil {
		return fmt.Errorf("%w, so nothing was started; at least %d MiB must be free", full, MinFree>>20)
	}
	return Explain(dir, run())
}

// Explain adds to err that the disk of dir is full, if it is.
func Explain(dir string, err error) error {
	if full := Check(dir); err != nil && full != nil {
		return fmt.Errorf("%w; free some space and run the command again\n%w", full, err)
	}
	return err
}

// Watch reports when the disk of the state directory fills up and when it has room again. The
// children keep running: Temporal and the worker retry their writes, and traffic needs none.
func Watch(ctx context.Context, dir string, logf func(format string, args ...any)) (stop func()) {
	return watch(ctx, dir, logf, Check)
}

func watch(ctx context.Context, dir string, logf func(string, ...any), check func(dir string) error) (stop func()) {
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
			if full := check(dir); full != nil {
				if checksToPass == 0 {
					logf("%v; %s", full, FullAdvice)
				}
				checksToPass = recoveryChecks
			} else if checksToPass > 0 {
				checksToPass--
				if checksToPass == 0 {
					logf("the disk that holds %s has space again", dir)
				}
			}
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

// CheckRunningDev returns a *FullError if "egressfleet dev" runs in the dev directory that
// the environment selects, and its disk is full.
func CheckRunningDev() error {
	state := statedir.At(cmp.Or(os.Getenv(config.EnvDevDir), statedir.DefaultDevDir))
	full := Check(state.Root())
	if full != nil && logfile.HasWriter(state.Path(statedir.LogDir, statedir.ServerLog)) {
		return full
	}
	return nil
}
