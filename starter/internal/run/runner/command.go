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
	"strings"
	"syscall"
)

// The exit codes of a run other than its command's own. They are those of xargs, timeout, env and shells.
const (
	ExitPartial       = 123
	ExitTimedOut      = 124
	ExitFailure       = 125
	ExitCannotExecute = 126
	ExitNotFound      = 127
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
		return ExitNotFound
	}
	return ExitCannotExecute
}

// name returns that of the program. It returns "" for a word that may be a variable or a whole command line.
func (c Command) name() string {
	if len(c.Args) == 0 || strings.ContainsAny(c.Args[0], "= \t") {
		return ""
	}
	return filepath.Base(c.Args[0])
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

func exitCodeOf(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return exitSignalBase + int(status.Signal())
	}
	return state.ExitCode()
}
