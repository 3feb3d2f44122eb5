// Package program starts, watches and stops the child processes of every suite.
//
// Process supervises one run of a command. Program adds restarts, and fleettest.Process ties a
// Process to a test.
package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
)

const (
	// StartTimeout is how long a server may take to become ready on a busy machine.
	StartTimeout = 2 * time.Minute
	// StopTimeout exceeds the worker's grace period for running activities.
	StopTimeout = 75 * time.Second

	pollInterval = 50 * time.Millisecond
	// pipeDelay limits how long a grandchild that inherited the output pipe can hide the exit.
	pipeDelay = 10 * time.Second
	tailBytes = 4 << 10 // log output included in an error
)

var (
	// ErrExited means that a process exited without being stopped.
	ErrExited = errors.New("exited unexpectedly")
	// ErrKilled means that a process was killed because it took too long to exit.
	ErrKilled = errors.New("did not exit and was killed")
)

// Process is one run of a command. The command decides its environment, user and namespaces. If it
// sets Setpgid, the rest of its process group is killed when it exits.
type Process struct {
	name    string
	cmd     *exec.Cmd
	readLog func() string
	exited  chan struct{}
	err     error // of cmd.Wait; valid once exited is closed
}

// Start starts cmd, and collects in log the output streams that cmd does not redirect. Errors call
// the process name. The caller must stop it.
func Start(name string, cmd *exec.Cmd, log *output.Log) (*Process, error) {
	return start(name, cmd, log, log.String)
}

// StartWithLogFile is like Start, but appends the output to a file.
func StartWithLogFile(name string, cmd *exec.Cmd, path string) (*Process, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // chosen by the suite
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // the child has its own descriptor
	return start(name, cmd, file, func() string {
		text, _ := os.ReadFile(path) //nolint:gosec // chosen by the suite
		return string(text)
	})
}

func start(name string, cmd *exec.Cmd, log io.Writer, readLog func() string) (*Process, error) {
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	cmd.WaitDelay = pipeDelay
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting %s: %w", name, err)
	}
	p := &Process{name: name, cmd: cmd, readLog: readLog, exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		p.err = cmd.Wait()
		if cmd.SysProcAttr != nil && cmd.SysProcAttr.Setpgid {
			_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // fails if the group is empty
		}
	}()
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Alive returns ErrExited with the end of the log once the process has exited. A nil Process has
// not started, so it has not exited either.
func (p *Process) Alive() error {
	if p == nil {
		return nil
	}
	select {
	case <-p.exited:
		return fmt.Errorf("%s: %w (%s); %s", p.name, ErrExited, p.cmd.ProcessState, p.LogTail())
	default:
		return nil
	}
}

// LogTail returns the end of the log, for an error message.
func (p *Process) LogTail() string {
	text := p.readLog()
	return "end of the log of " + p.name + ":\n" + strings.TrimSpace(text[max(0, len(text)-tailBytes):])
}

// WaitUntil polls ready until it returns nil. It fails if the process exits or timeout passes.
func (p *Process) WaitUntil(ctx context.Context, timeout time.Duration, ready func(context.Context) error) error {
	err := poll.Until(ctx, timeout, pollInterval, func(ctx context.Context) error {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		if exitErr := p.Alive(); exitErr != nil {
			return poll.Abort(exitErr)
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrExited) {
		return fmt.Errorf("%s is not ready: %w; %s", p.name, err, p.LogTail())
	}
	return err
}

// Listening returns a check for WaitUntil that address accepts TCP connections.
func Listening(address string) func(context.Context) error {
	return func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// Wait waits for the process to exit and returns the error of exec.Cmd.Wait. After timeout it kills
// the process and returns ErrKilled.
func (p *Process) Wait(timeout time.Duration) error {
	select {
	case <-p.exited:
		return p.err
	case <-time.After(timeout):
		_ = p.Kill()
		return fmt.Errorf("%s: %w after %s", p.name, ErrKilled, timeout)
	}
}

// Terminate sends sig, unless the process has already exited, and calls Wait. It does nothing on a
// nil Process, so that cleanup can follow a failed start.
func (p *Process) Terminate(sig os.Signal, timeout time.Duration) error {
	if p == nil {
		return nil
	}
	_ = p.cmd.Process.Signal(sig)
	return p.Wait(timeout)
}

// Kill simulates a crash and waits for the exit. It fails if the process has already exited.
func (p *Process) Kill() error {
	if err := p.Alive(); err != nil {
		return err
	}
	err := p.cmd.Process.Kill()
	<-p.exited
	return err
}
