package runner

import (
	"context"
	"fmt"
	"io"
	"os"
	"syscall"
)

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
	if hasExited := awaitHost(m.hostExited, r.signals, r.out); !hasExited {
		return nil
	}
	// The last run has usually left nothing to do. But it may have failed, or have been killed with the host.
	return m.leave(ctx)
}

// awaitHost gives up only after Ctrl-C, which comes from a person, whose shell leaves the host alone. SIGTERM comes
// from the very supervisors that would kill it. At a shutdown, the other crawls also need the gateway to finish.
func awaitHost(exited <-chan struct{}, signals <-chan os.Signal, out io.Writer) (hasExited bool) {
	for {
		select {
		case <-exited:
			return true
		default:
		}
		_, _ = fmt.Fprintln(out, "waiting for the other runs, because this one has started their fleet; "+
			"Ctrl-C ends only the wait …")
		select {
		case <-exited:
			return true
		case received := <-signals:
			if received == os.Interrupt {
				return false
			}
		}
	}
}
