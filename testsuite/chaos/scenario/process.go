package scenario

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
)

// WorkerProcess is a subprocess that calls RunWorker.
type WorkerProcess struct {
	cmd    *exec.Cmd
	ready  atomic.Bool
	exited chan struct{}
}

// StartWorkerProcess runs this program as the n-th worker, for the backend at socket. Its stdin is
// a pipe that closes when this process exits. It requires Scenario.RestartsServer.
func (e *Env) StartWorkerProcess(n int, socket string) (*WorkerProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	name := filepath.Join(e.Dir, "worker-"+strconv.Itoa(n)+".log")
	log, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // in the run's own folder
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(self, WorkerCommand, e.Server.Address, socket) //nolint:gosec // stopped by Kill
	cmd.Stderr = log
	if _, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	p := &WorkerProcess{cmd: cmd, exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			p.ready.Store(p.ready.Load() || lines.Text() == readyLine)
		}
		_ = cmd.Wait()
	}()
	return p, nil
}

// Ready reports whether the worker has started polling.
func (p *WorkerProcess) Ready() bool { return p.ready.Load() }

// Exited returns a channel that is closed when the process exits.
func (p *WorkerProcess) Exited() <-chan struct{} { return p.exited }

// Kill simulates a crash and waits for the process to exit.
func (p *WorkerProcess) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.exited
}
