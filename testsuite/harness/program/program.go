package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// Program is a command that can be started again after it has exited. It runs in its own process
// group and inherits only PATH from the environment.
type Program struct {
	// Process is the latest run, and nil before Start. A method value such as p.Kill stays bound to
	// the run at the time that it is taken.
	*Process

	Name    string
	Argv    []string
	Env     []string            // added to PATH
	Files   []*os.File          // inherited, from descriptor 3 on
	User    *syscall.Credential // nil means the current user
	CPUTime time.Duration       // total of the runs before the latest one
	log     string
}

// New returns an unstarted program that logs to name.log in dir.
func New(dir, name string, argv ...string) *Program {
	return &Program{Name: name, Argv: argv, log: filepath.Join(dir, name+".log")}
}

// Start starts the program, appending to its log. The caller must stop it.
func (p *Program) Start() error {
	cmd := exec.Command(p.Argv[0], p.Argv[1:]...) //nolint:gosec // see Stop
	cmd.Dir, cmd.Env = "/", append([]string{"PATH=" + os.Getenv("PATH")}, p.Env...)
	cmd.ExtraFiles = p.Files
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: p.User}
	next, err := StartWithLogFile(p.Name, cmd, p.log)
	if err != nil {
		return err
	}
	if p.Process != nil {
		p.CPUTime += p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()
	}
	p.Process = next
	return nil
}

// Stop sends SIGTERM and returns how long the shutdown took. It fails if the program has already
// exited, exits with an error, or has to be killed.
func (p *Program) Stop() (time.Duration, error) {
	if err := p.Alive(); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := p.Terminate(syscall.SIGTERM, StopTimeout); err != nil {
		return 0, fmt.Errorf("%s: shutdown after SIGTERM failed with %w; %s", p.Name, err, p.LogTail())
	}
	return time.Since(start), nil
}
