package scenario

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// WorkerProcess is a subprocess that calls RunWorker.
type WorkerProcess struct {
	*program.Process
	stdout output.Log
}

// StartWorkerProcess runs this program as the n-th worker, for the backend at socket. Its stdin is
// a pipe that closes when this process exits. It requires Scenario.RestartsServer.
func (e *Env) StartWorkerProcess(n int, socket string) (*WorkerProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p, name := new(WorkerProcess), "worker-"+strconv.Itoa(n)
	cmd := exec.Command(self, WorkerCommand, e.Server.Address, socket) //nolint:gosec // stopped by Kill
	cmd.Stdout = &p.stdout
	if _, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	p.Process, err = program.StartWithLogFile(name, cmd, filepath.Join(e.Dir, name+".log"))
	return p, err
}

// Ready reports whether the worker has started polling.
func (p *WorkerProcess) Ready() bool { return strings.Contains(p.stdout.String(), readyLine+"\n") }
