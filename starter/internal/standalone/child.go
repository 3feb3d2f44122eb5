package standalone

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/starter/internal/logfile"
)

const (
	// workerGrace exceeds the minute that a worker allows running activities to finish.
	workerGrace = 70 * time.Second
	serverGrace = 20 * time.Second
)

// program describes a process to start.
type program struct {
	name         string // display name
	path         string
	args         []string
	env          []string
	log          string     // receives stdout and stderr
	continuesLog bool       // an earlier process of this run has written to it
	files        []*os.File // inherited, from descriptor 3 on
}

// child is a supervised process.
type child struct {
	program
	cmd      *exec.Cmd
	logStart int64 // where its own lines begin
	stopping atomic.Bool
	done     chan struct{} // closed once the process has been reaped
}

// exitError reports that a child exited without being stopped.
type exitError struct{ name, status, log, tail string }

// Error includes the tail of the child's log.
func (e *exitError) Error() string {
	return fmt.Sprintf("%s exited unexpectedly (%s); last lines of %s:\n%s", e.name, e.status, e.log, e.tail)
}

// start runs p in its own process group, so that Ctrl-C reaches only the CLI. If p exits
// before stop is called, abort receives an *exitError.
func start(p program, abort context.CancelCauseFunc) (*child, error) {
	openLog := logfile.Create
	if p.continuesLog {
		openLog = logfile.Append
	}
	log, err := openLog(p.log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	c := &child{program: p, logStart: logfile.Size(p.log), done: make(chan struct{})}
	c.cmd = exec.Command(p.path, p.args...) //nolint:gosec // a sibling binary, terminated by stop
	c.cmd.Env = p.env
	c.cmd.ExtraFiles = p.files
	c.cmd.Stdout = log
	c.cmd.Stderr = log
	c.cmd.SysProcAttr = ownGroup()
	started := make(chan error, 1)
	go c.run(started, abort)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	return c, nil
}

// run starts the process and waits for it on one OS thread, because Linux sends Pdeathsig when
// the parent thread exits, not the parent process.
func (c *child) run(started chan<- error, abort context.CancelCauseFunc) {
	defer close(c.done)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := c.cmd.Start()
	started <- err
	if err != nil {
		return
	}
	_ = c.cmd.Wait() // ProcessState has the result
	if !c.stopping.Load() {
		abort(c.exitError())
	}
}

// exitError describes how the child ended. Call it only after the child has exited.
func (c *child) exitError() *exitError {
	tail := logfile.Tail(c.log, c.logStart)
	return &exitError{name: c.name, status: c.cmd.ProcessState.String(), log: c.log, tail: tail}
}

// exitReason is a short form of exitError, to follow the child's name.
func (c *child) exitReason() string {
	return fmt.Sprintf("exited unexpectedly (%s; see %s)", c.cmd.ProcessState, c.log)
}

// whileRunning returns a context that also ends when the process exits.
func (c *child) whileRunning(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-c.done:
			cancel(c.exitError())
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

func (c *child) exited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// stop sends SIGTERM, and kills the process after grace or when killCtx is done. It returns once
// the process has exited.
func (c *child) stop(killCtx context.Context, grace time.Duration) {
	c.stopping.Store(true)
	_ = c.cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has already exited
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-c.done:
		return
	case <-timer.C:
	case <-killCtx.Done():
	}
	c.kill()
}

// kill returns once the process has exited.
func (c *child) kill() {
	c.stopping.Store(true)
	_ = c.cmd.Process.Kill()
	<-c.done
}
