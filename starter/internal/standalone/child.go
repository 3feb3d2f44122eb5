package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	// workerGrace exceeds the minute that a worker allows running activities to finish.
	workerGrace = 70 * time.Second
	serverGrace = 20 * time.Second
	// tailBytes is how much of the log is shown when a child exits unexpectedly.
	tailBytes = 2000
)

// program describes a process to start.
type program struct {
	name string // display name
	path string
	args []string
	env  []string
	log  string // receives stdout and stderr
}

// child is a supervised process.
type child struct {
	program
	cmd      *exec.Cmd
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
	log, err := rotateLog(p.log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	// The child inherits the lock and holds it until it exits, even if the CLI is killed.
	if err := syscall.Flock(int(log.Fd()), syscall.LOCK_SH); err != nil {
		return nil, fmt.Errorf("%s: %w", p.log, err)
	}
	c := &child{program: p, done: make(chan struct{})}
	c.cmd = exec.Command(p.path, p.args...) //nolint:gosec // a sibling binary, terminated by stop
	c.cmd.Env = p.env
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
		abort(&exitError{name: c.name, status: c.cmd.ProcessState.String(), log: c.log, tail: tail(c.log)})
	}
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
	_ = c.cmd.Process.Kill()
	<-c.done
}

// hasWriter reports whether the child that was last started with this log has not exited.
func hasWriter(log string) bool {
	f, err := os.Open(log) //nolint:gosec // in the state directory
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// rotateLog renames the previous log to path.1 and opens an empty one.
func rotateLog(path string) (*os.File, error) {
	if err := os.Rename(path, path+".1"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	const flags = os.O_WRONLY | os.O_CREATE | os.O_TRUNC | os.O_APPEND
	return os.OpenFile(path, flags, statedir.FileMode) //nolint:gosec // our own log
}

// tail returns the end of a log, indented.
func tail(path string) string {
	f, err := os.Open(path) //nolint:gosec // in the dev directory
	if err != nil {
		return "  (" + err.Error() + ")"
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return "  (" + err.Error() + ")"
	}
	from := max(info.Size()-tailBytes, 0)
	text, _ := io.ReadAll(io.NewSectionReader(f, from, tailBytes))
	if from > 0 { // drop the partial first line
		_, rest, _ := strings.Cut(string(text), "\n")
		text = []byte(rest)
	}
	if len(text) == 0 {
		return "  (empty)"
	}
	return "  " + strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", "\n  ")
}
