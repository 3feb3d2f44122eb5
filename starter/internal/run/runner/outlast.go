package runner

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This file keeps the run that has started the host alive while other runs use that. systemd, a container and a CI job
// kill all that a process has started once it exits, whatever their sessions, which would end the other crawls.
//
// The other runs may in turn be waiting for this one, as in "run -- list-urls | run -- xargs curl". So it lets go of
// its pipes first. If a script around it still has them, it exits. Nothing here can see any other such cycle, or end a
// chain of later runs without ending a crawl, so the owner is told of a long wait.

const (
	othersPollInterval = 200 * time.Millisecond
	// cycleCheckInterval is longer, because that check looks at each process of the machine.
	cycleCheckInterval = 5 * time.Second
)

var (
	// longWaitForOthers exceeds the usual overlap of two nightly crawls, and still warns before the next night.
	longWaitForOthers = 6 * 60 * minute
	reminderInterval  = 24 * 60 * minute
)

const waitingForOthers = "waiting for the other runs, because this one has started their fleet; " +
	"Ctrl-C ends only the wait …"

// outlastHost returns an error if the fleet's instances may be left in the end. ctx must not end.
func (r *run) outlastHost(ctx context.Context, o outcome) error {
	m := r.fleet
	if !m.mustOutlastHost() || o.hasGotCtrlC() {
		return nil
	}
	if !m.haveOthersEnded() {
		pipes := r.releasePipes()
		w := othersWait{
			haveEnded:  m.haveOthersEnded,
			areBlocked: func() bool { return m.doOthersWaitFor(pipes) },
			tellOwner:  func(waited time.Duration) { notifyOwner(ctx, r.settings, r.longWaitMessage(waited), r.out) },
			signals:    r.signals,
			out:        r.out,
		}
		if haveEnded := w.wait(); !haveEnded {
			return nil
		}
	}
	// The last run has usually left nothing to do. But it may have failed, or have been killed with the host.
	return m.leave(ctx)
}

// mustOutlastHost is false if m is nil.
func (m *membership) mustOutlastHost() bool {
	return m != nil && m.hostExited != nil && m.hasLeftOthers
}

// releasePipes announces the wait, and returns the pipes that the run had.
func (r *run) releasePipes() []process.PipeEnd {
	log := r.fleet.state.Path(statedir.LogDir, statedir.FleetLog)
	_, _ = fmt.Fprintln(r.out, waitingForOthers)
	if isErrorPipe() {
		_, _ = fmt.Fprintln(r.out, "closing the output, so that nothing waits for it; further lines go to "+log)
	}
	r.output.Flush()

	pipes := process.PipeEnds(os.Getpid())
	releaseStreams(log)
	releaseInheritedPipes()
	return pipes
}

func (r *run) longWaitMessage(waited time.Duration) string {
	return fmt.Sprintf("WARNING: %s is over, but has been waiting for %s for the other runs that use its fleet\n"+
		"Meanwhile the fleet's instances are billed, and a timer cannot start this run again.\n"+
		`If runs overlap without a break, keep "egressfleet up" running, beside which no run waits.`+"\n"+
		`If one of them is stuck, end it, or end all with "egressfleet down" in %s.`,
		r.subject(), explain.Duration(waited), folder.Here())
}

// othersWait is the wait of a run for those that share its host.
type othersWait struct {
	haveEnded  func() bool
	areBlocked func() bool // reports whether all of them wait for this run
	tellOwner  func(waited time.Duration)
	signals    <-chan os.Signal
	out        io.Writer
}

// wait gives up after Ctrl-C, which comes from a person, whose shell leaves the host alone. SIGTERM comes from the very
// supervisors that would kill it. At a shutdown, the other crawls also need the gateway to finish.
func (w othersWait) wait() (haveEnded bool) {
	began := time.Now()
	cycleChecks := time.Tick(cycleCheckInterval)
	reminder := time.After(longWaitForOthers)
	for !w.haveEnded() {
		select {
		case <-time.After(othersPollInterval):
		case <-cycleChecks:
			if w.areBlocked() {
				_, _ = fmt.Fprintln(w.out, "leaving the fleet to the other runs, which are in the same pipeline")
				return false
			}
		case <-reminder:
			w.tellOwner(time.Since(began))
			reminder = time.After(reminderInterval)
		case received := <-w.signals:
			if received == os.Interrupt {
				return false
			}
			_, _ = fmt.Fprintln(w.out, waitingForOthers)
		}
	}
	return true
}

// haveOthersEnded reports whether the host and the runs that shared it have exited. After "down" or a kill, the host
// exits first, and the last run may still fail to delete the instances.
func (m *membership) haveOthersEnded() bool {
	if !isClosed(m.hostExited) {
		return false
	}
	if _, running := isRunning(); running { // a later run or "up" has taken over the fleet and its instances
		return true
	}
	isAbandoned := m.locks.lockIfAbandoned()
	m.locks.unlockDoor()
	return isAbandoned
}

// doOthersWaitFor reports whether each other run depends on one of the pipes, which a script around this run keeps open
// until this run exits. They are all part of one pipeline then, so that exit ends no job, and kills no host.
//
// Nothing outlasts the host after that exit. The host ends with the pipeline's service or job, even if a run of another
// service has joined it since.
func (m *membership) doOthersWaitFor(pipes []process.PipeEnd) bool {
	pipeline := process.PipelineOf(pipes)
	lease, err := m.locks.lease.Stat()
	if len(pipeline) == 0 || err != nil {
		return false
	}

	host, _ := isRunning()
	others := slices.DeleteFunc(process.WithOpen(lease), func(pid int) bool {
		return pid == os.Getpid() || pid == host.PID
	})
	isIndependent := func(pid int) bool { return !slices.Contains(pipeline, pid) }
	return len(others) > 0 && !slices.ContainsFunc(others, isIndependent)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
