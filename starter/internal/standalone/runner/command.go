package runner

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
)

// The exit codes of a run other than its command's own. They are those of env and of shells.
const (
	ExitFailure       = 125
	exitCannotExecute = 126
	exitNotFound      = 127
	exitSignalBase    = 128
)

// Command is what a run runs.
type Command struct {
	Args           []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// commandError means that the command cannot be started.
type commandError struct{ error }

func (e commandError) exitCode() int {
	if errors.Is(e.error, exec.ErrNotFound) || errors.Is(e.error, fs.ErrNotExist) {
		return exitNotFound
	}
	return exitCannotExecute
}

// prepare finds the program, and fixes the command's directory as the current one.
func (c Command) prepare() (*exec.Cmd, error) {
	program, err := exec.LookPath(c.Args[0])
	if errors.Is(err, exec.ErrDot) { // a shell would run it too
		err = nil
	}
	if notRunnable, ok := errors.AsType[*exec.Error](err); ok {
		return nil, commandError{fmt.Errorf("cannot run %q: %w", notRunnable.Name, notRunnable.Err)}
	}
	program, pathErr := filepath.Abs(program)
	dir, dirErr := os.Getwd()
	cmd := &exec.Cmd{Path: program, Args: c.Args, Dir: dir, Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr}
	return cmd, errors.Join(err, pathErr, dirErr)
}

// catchSignals keeps the signals that ask for an end from killing this process.
func catchSignals() (_ chan os.Signal, stop func()) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it, also for the command
		signal.Notify(signals, syscall.SIGHUP)
	}
	return signals, func() { signal.Stop(signals) }
}

// execute runs cmd to its end, and returns its exit code as a shell would. It passes signals on, and sends SIGTERM once
// abort is closed.
//
// The command must get each signal once, because Scrapy takes a second one as an order to stop uncleanly.
//
// With a terminal, the command stays in this process group, so that it can read the terminal and Ctrl-Z stops both. The
// terminal then sends Ctrl-C to both as well, and it is not passed on, unless the command has left the group, as
// timeout does. Without a terminal, a signal may have been sent to this process or to its group, and nothing tells
// which. So the command gets a group of its own, and every signal is passed on to that group.
func execute(cmd *exec.Cmd, signals chan os.Signal, abort <-chan struct{}) (exitCode int, _ error) {
	_, hasTerminal := foregroundGroup()
	cmd.SysProcAttr = endWithParent()
	cmd.SysProcAttr.Setpgid = !hasTerminal
	signal.Notify(signals, syscall.SIGQUIT) // which a JVM answers with a thread dump, and survives
	exited, err := start(cmd)
	if err != nil {
		return 0, commandError{fmt.Errorf("cannot run %q: %w", cmd.Args[0], err)}
	}
	target := cmd.Process.Pid
	if !hasTerminal {
		target = -target
	}
	for {
		select {
		case <-exited:
			return exitCodeOf(cmd.ProcessState), nil
		case <-abort:
			abort = nil
			_ = syscall.Kill(target, syscall.SIGTERM)
		case received := <-signals:
			isKey := received == os.Interrupt || received == syscall.SIGQUIT
			hasGotIt := isKey && sharesForeground(cmd.Process.Pid)
			if number, ok := received.(syscall.Signal); ok && !hasGotIt {
				_ = syscall.Kill(target, number)
			}
		}
	}
}

// start starts cmd and waits for it on one OS thread, because Linux sends Pdeathsig when the parent thread exits.
func start(cmd *exec.Cmd) (exited <-chan struct{}, _ error) {
	started := make(chan error)
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // ProcessState has the result
		}
	}()
	return done, <-started
}

func exitCodeOf(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return exitSignalBase + int(status.Signal())
	}
	return state.ExitCode()
}
