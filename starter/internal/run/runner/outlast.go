package runner

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"
)

const othersPollInterval = 200 * time.Millisecond

// outlastHost keeps the run that has started the host alive while other runs use that. systemd, a container and a CI
// job kill all that a process has started once it exits, whatever their sessions, which would end the other crawls.
//
// It returns an error if the fleet's instances may be left in the end. ctx must not end.
func (r *run) outlastHost(ctx context.Context) error {
	m := r.fleet
	if m == nil || m.hostExited == nil || !m.hasLeftOthers {
		return nil
	}
	if r.ending.signal == syscall.SIGINT {
		return nil
	}
	if haveEnded := m.awaitOthers(r.signals); !haveEnded {
		return nil
	}
	// The last run has usually left nothing to do. But it may have failed, or have been killed with the host.
	return m.leave(ctx)
}

// awaitOthers gives up only after Ctrl-C, which comes from a person, whose shell leaves the host alone. SIGTERM comes
// from the very supervisors that would kill it. At a shutdown, the other crawls also need the gateway to finish.
func (m *membership) awaitOthers(signals <-chan os.Signal) (haveEnded bool) {
	isAnnounced := false
	for !m.haveOthersEnded() {
		if !isAnnounced {
			_, _ = fmt.Fprintln(m.out, "waiting for the other runs, because this one has started their fleet; "+
				"Ctrl-C ends only the wait …")
			isAnnounced = true
		}
		select {
		case <-time.After(othersPollInterval):
		case received := <-signals:
			if received == os.Interrupt {
				return false
			}
			isAnnounced = false
		}
	}
	return true
}

// haveOthersEnded reports whether the host and the runs that shared it have exited. After "down" or a kill, the host
// exits first, and the last run may still fail to delete the instances.
func (m *membership) haveOthersEnded() bool {
	select {
	case <-m.hostExited:
	default:
		return false
	}
	if _, running := isRunning(); running { // a later run or "up" has taken over the fleet and its instances
		return true
	}
	isAbandoned := m.locks.lockIfAbandoned()
	m.locks.unlockDoor()
	return isAbandoned
}
