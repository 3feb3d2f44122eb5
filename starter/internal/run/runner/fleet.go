package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// inUseRetryDelay is the wait for an "up" that is starting or stopping, or for "down".
const inUseRetryDelay = time.Second

// repairTimeout is how long a running fleet has to notice that its state directory was removed.
const repairTimeout = 10 * time.Second

// doorTimeout is how long a run that is leaving waits for another, which may have been suspended. It exceeds a
// deletion with all its retries.
const doorTimeout = 30 * time.Minute

var errDoorKept = errors.New("another run has been starting or stopping the fleet for 30 minutes, so instances may " +
	`still be running and billed; resume or end that run, and then run "egressfleet down" in its folder`)

// membership is a run's part in the fleet of its folder.
type membership struct {
	state   *statedir.Dir
	locks   *locks
	cleanup cleanup.DownOptions
	out     io.Writer

	// hasJoined is set once the fleet may have been started or used for this run.
	hasJoined bool
	// hostExited is nil unless this run has started the host.
	hostExited <-chan struct{}
	// hasLeftOthers is set if other runs were using the fleet when this one left.
	hasLeftOthers bool
}

// isRunning reports whether a process is supervising the folder's fleet.
func isRunning() (fleetdir.Running, bool) {
	running, isFolder, err := fleetdir.Current()
	return running, isFolder && err == nil
}

// join returns once the folder has a running fleet, which no other run deletes before leave. The caller must call leave
// after an error too.
func (m *membership) join(ctx context.Context) error {
	if err := m.locks.lockDoor(ctx, m.announceWait); err != nil {
		return err
	}
	defer m.locks.unlockDoor()
	isAlone, err := m.locks.takeLease()
	if err != nil {
		return err
	}
	_, running := isRunning()
	before, _ := m.state.BeforeRun()
	if before != statedir.HadInstances && isAlone && !running {
		if err := m.cleanUpEarlierRun(ctx); err != nil {
			return err
		}
	}

	m.hasJoined = true
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if fleet, running := isRunning(); running {
			return checkTakesRuns(fleet)
		}
		m.hostExited, err = startHost(ctx, m.state, m.out)
		if !errors.Is(err, errInUse) {
			return err
		}
		if attempt == 0 {
			_, _ = fmt.Fprintln(m.out, `waiting for the "egressfleet up" or "down" that has this folder …`)
		}
		_ = sleep.For(ctx, inUseRetryDelay)
	}
	return context.Cause(ctx)
}

// cleanUpEarlierRun deletes what is left, which may be half deleted, and would take longer to repair than to replace.
//
// If that fails on only some providers, this run goes on with the earlier one's database. It thereby inherits the
// instances that are left, and fails at its end unless it can delete them then.
func (m *membership) cleanUpEarlierRun(ctx context.Context) error {
	_, _ = fmt.Fprintln(m.out, "cleaning up after an earlier run …")
	err := m.cleanUp(context.WithoutCancel(ctx))
	_, isPartial := errors.AsType[*cleanup.PartialError](err)
	if !isPartial || !m.state.HasFleet() || ctx.Err() != nil {
		return err
	}
	_, _ = fmt.Fprintf(m.out, "warning: %v\n", err)
	_, _ = fmt.Fprintln(m.out, "going on with the providers that work; the deletion is tried again after the command")
	return nil
}

func checkTakesRuns(fleet fleetdir.Running) error {
	if !fleet.TakesRuns {
		return errors.New(`the running "up" is of release 0.4.0 or earlier; stop it and start it again`)
	}
	return nil
}

func (m *membership) announceWait() {
	_, _ = fmt.Fprintln(m.out, "waiting for another run, which is starting or stopping the fleet …")
}

// leave cleans up if this is the last run. ctx must not end.
func (m *membership) leave(ctx context.Context) error {
	if !m.hasJoined {
		return nil
	}
	waiting, cancel := context.WithTimeoutCause(ctx, doorTimeout, errDoorKept)
	defer cancel()
	if err := m.locks.lockDoor(waiting, m.announceWait); err != nil {
		return err
	}
	defer m.locks.unlockDoor()
	if noneLeft := m.locks.dropLease(); !noneLeft {
		m.hasLeftOthers = true
		if _, startedByRun := m.state.BeforeRun(); startedByRun {
			_, _ = fmt.Fprintln(m.out, "another run is still using the fleet, and will stop it")
		}
		return nil
	}
	_ = os.RemoveAll(m.state.Path(statedir.RunsDir)) // with the files of killed runs

	// A CI job may have removed the state directory, with the records that the deletion needs. The fleet notices that
	// and writes them again, and only then does isRunning find it.
	if m.locks.areRemoved() {
		wait.While(ctx, repairTimeout, func() bool {
			_, running := isRunning()
			return !running
		})
	}
	return m.cleanUp(ctx)
}

// cleanUp stops the fleet that runs have started, and deletes their instances. The caller must hold locks.door.
func (m *membership) cleanUp(ctx context.Context) error {
	m.locks.beginCleanup()
	defer m.locks.endCleanup()

	signalled, stopSignals := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stopSignals()
	stopNotice := context.AfterFunc(signalled, func() {
		_, _ = fmt.Fprintln(m.out, "finishing the cleanup first, so that no instance goes on being billed …")
	})
	defer stopNotice()
	return cleanup.AfterRuns(ctx, m.cleanup, m.out)
}
