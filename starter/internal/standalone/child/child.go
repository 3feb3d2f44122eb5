// Package child runs a process that writes to a log file and ends with the CLI.
package child

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
)

// StartTimeout bounds the start of Temporal, and that of a worker.
const StartTimeout = 2 * time.Minute

// Program describes a process to start.
type Program struct {
	Name         string // display name
	Path         string
	Args         []string
	Env          []string
	Dir          string     // empty for this process's working directory
	Log          string     // receives stdout and stderr
	ContinuesLog bool       // an earlier process of this run has written to it
	Files        []*os.File // inherited, from descriptor 3 on
	// Shielded makes it outlast a SIGTERM for as long as this process lives. The program must use package stopsignal.
	Shielded bool
}

// Process is a supervised process.
type Process struct {
	Program
	cmd      *exec.Cmd
	logStart int64 // where its own lines begin
	stopping atomic.Bool
	done     <-chan struct{} // closed once the process has been reaped
}

// ExitError reports that a child exited without being stopped.
type ExitError struct{ Name, Status, Log, Tail string }

// Error includes the tail of the child's log.
func (e *ExitError) Error() string {
	return fmt.Sprintf("%s exited unexpectedly (%s); last lines of %s:\n%s", e.Name, e.Status, e.Log, e.Tail)
}

// Start runs p in its own process group, so that Ctrl-C reaches only the CLI.
func Start(p Program) (*Process, error) {
	openLog := logfile.Create
	if p.ContinuesLog {
		openLog = logfile.Append
	}
	log, err := openLog(p.Log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	c := &Process{Program: p, logStart: logfile.Size(p.Log)}
	c.cmd = exec.Command(p.Path, p.Args...) //nolint:gosec // a sibling binary, terminated by Stop
	c.cmd.Env = p.Env
	if p.Shielded {
		c.cmd.Env = append(c.cmd.Environ(), stopsignal.Shield())
	}
	c.cmd.Dir = p.Dir
	c.cmd.ExtraFiles = p.Files
	c.cmd.Stdout = log
	c.cmd.Stderr = log
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.done, err = StartTied(c.cmd, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Name, err)
	}
	return c, nil
}

// ExitError describes how the child ended. Call it only after the child has exited.
func (c *Process) ExitError() *ExitError {
	tail := logfile.Tail(c.Log, c.logStart)
	return &ExitError{Name: c.Name, Status: c.cmd.ProcessState.String(), Log: c.Log, Tail: tail}
}

// ExitReason is a short form of ExitError, to follow the child's name.
func (c *Process) ExitReason() string {
	return fmt.Sprintf("exited unexpectedly (%s; see %s)", c.cmd.ProcessState, c.Log)
}

// Watch returns a context that also ends if the process exits without Stop or Kill. Its cause is then an *ExitError.
func (c *Process) Watch(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-c.done:
			if !c.stopping.Load() {
				cancel(c.ExitError())
			}
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Done is closed when the process has exited.
func (c *Process) Done() <-chan struct{} { return c.done }

// Exited reports whether the process has exited.
func (c *Process) Exited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Stop asks the process to stop, and kills it after grace or when killCtx is done. It returns once the process has
// exited.
func (c *Process) Stop(killCtx context.Context, grace time.Duration) {
	c.stopping.Store(true)
	request := syscall.SIGTERM
	if c.Shielded {
		request = stopsignal.Stop
	}
	_ = c.cmd.Process.Signal(request) // fails only if the process has already exited
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-c.done:
		return
	case <-timer.C:
	case <-killCtx.Done():
	}
	c.Kill()
}

// Kill returns once the process has exited.
func (c *Process) Kill() {
	c.stopping.Store(true)
	_ = c.cmd.Process.Kill()
	<-c.done
}

// CatchSIGPIPE keeps a write to a closed pipe from killing the process before it has stopped its
// children. In "make run | tee log", Ctrl-C stops tee first.
func CatchSIGPIPE() (stop func()) {
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	return func() { signal.Stop(pipe) }
}

// Env drops the TEMPORAL_* and EGRESSFLEET_* variables, which could point a child at
// another fleet. It keeps EGRESSFLEET_LOG_* and those that continue with one of keepPrefixes.
func Env(environ []string, keepPrefixes ...string) (env []string) {
	keepPrefixes = append(keepPrefixes, "LOG_")
	for _, line := range environ {
		name, drop := strings.CutPrefix(line, config.EnvPrefix)
		drop = drop && !slices.ContainsFunc(keepPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if !drop && !strings.HasPrefix(line, "TEMPORAL_") {
			env = append(env, line)
		}
	}
	return env
}
