//go:build linux

package kubelab

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	// stopTimeout is the grace period after SIGTERM.
	stopTimeout = 10 * time.Second
	// tailBytes is the amount of a command's output included in an error.
	tailBytes = 4 << 10
)

// run starts a component that dies with this process. Its output goes to a file in dir.
func run(dir, name string, argv ...string) (*program.Process, error) {
	cmd := exec.Command(argv[0], argv[1:]...) //nolint:gosec // the caller stops it
	// A separate process group shields the child from Ctrl-C, so the suite can stop components
	// in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return program.StartWithLogFile(name, cmd, filepath.Join(dir, name+".log"))
}

// stop stops a component, if it was started and is still running.
func stop(p *program.Process) { _ = p.Terminate(syscall.SIGTERM, stopTimeout) }
