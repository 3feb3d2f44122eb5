// Package program supervises restartable processes for the suites that run outside go test.
// Tests use package fleettest instead.
package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
)

const (
	startTimeout = 2 * time.Minute
	pollInterval = 50 * time.Millisecond
	// stopTimeout exceeds the worker's grace period for running activities.
	stopTimeout = 75 * time.Second
	tailBytes   = 3000 // log output included in an error
)

// ErrExited means that a program exited without being stopped.
var ErrExited = errors.New("exited unexpectedly")

// Program is a restartable process. It inherits only PATH from the environment.
type Program struct {
	Name    string
	Argv    []string
	Env     []string            // added to PATH
	User    *syscall.Credential // nil means the current user
	CPUTime time.Duration       // total of the runs before the current one
	log     string
	cmd     *exec.Cmd
	exited  chan struct{}
}

// New returns an unstarted program that logs to name.log in dir.
func New(dir, name string, argv ...string) *Program {
	return &Program{Name: name, Argv: argv, log: filepath.Join(dir, name+".log")}
}

// Start starts the program, appending to its log. The caller must stop it.
func (p *Program) Start() error {
	if p.cmd != nil {
		p.CPUTime += p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()
	}
	out, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	p.cmd, p.exited = exec.Command(p.Argv[0], p.Argv[1:]...), make(chan struct{}) //nolint:gosec // see Stop
	p.cmd.Stdout, p.cmd.Stderr, p.cmd.Dir, p.cmd.Env = out, out, "/", []string{"PATH=" + os.Getenv("PATH")}
	p.cmd.Env = append(p.cmd.Env, p.Env...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: p.User}
	if err := errors.Join(p.cmd.Start(), out.Close()); err != nil {
		return fmt.Errorf("starting %s: %w", p.Name, err)
	}
	go func(cmd *exec.Cmd, exited chan struct{}) {
		defer close(exited)
		_ = cmd.Wait()
	}(p.cmd, p.exited)
	return nil
}

// PID returns the process ID of a started program.
func (p *Program) PID() int { return p.cmd.Process.Pid }

// Alive returns nil while the program runs, and ErrExited with the end of its log afterwards.
func (p *Program) Alive() error {
	select {
	case <-p.exited:
		return fmt.Errorf("%s: %w (%s); %s", p.Name, ErrExited, p.cmd.ProcessState, p.logTail())
	default:
		return nil
	}
}

func (p *Program) logTail() string {
	text, _ := os.ReadFile(p.log)
	return "end of log:\n" + strings.TrimSpace(string(text[max(0, len(text)-tailBytes):]))
}

// WaitUntil polls ready until it returns nil. It fails if the program exits or is too slow.
func (p *Program) WaitUntil(ctx context.Context, ready func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		if exitErr := p.Alive(); exitErr != nil {
			return exitErr
		}
		if pause.For(ctx, pollInterval) != nil {
			return fmt.Errorf("%s is not ready: %w; %s", p.Name, err, p.logTail())
		}
	}
}

// Kill simulates a crash. It fails if the program has already exited.
func (p *Program) Kill() error {
	if err := p.Alive(); err != nil {
		return err
	}
	err := p.cmd.Process.Kill()
	<-p.exited
	return err
}

// Stop sends SIGTERM and returns how long the shutdown took. It fails if the program has already
// exited, exits with an error, or has to be killed.
func (p *Program) Stop() (time.Duration, error) {
	if err := p.Alive(); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return 0, err
	}
	select {
	case <-p.exited:
		if !p.cmd.ProcessState.Success() {
			return 0, fmt.Errorf("%s: shutdown after SIGTERM failed with %s; %s", p.Name, p.cmd.ProcessState, p.logTail())
		}
		return time.Since(start), nil
	case <-time.After(stopTimeout):
		return 0, errors.Join(fmt.Errorf("%s did not exit within %s of SIGTERM", p.Name, stopTimeout), p.Kill())
	}
}
