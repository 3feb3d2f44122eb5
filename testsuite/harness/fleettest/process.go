package fleettest

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const (
	// maxLogBytes limits the output that a failed test prints for each process.
	maxLogBytes = 128 << 10
	// pipeDelay limits how long a child that inherited the output pipe can delay Wait.
	pipeDelay = 10 * time.Second
)

// Process is a background process owned by a test.
type Process struct {
	Log *output.Log // standard output and standard error

	t      testing.TB
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // valid once exited is closed
}

// Start starts cmd and kills it when the test ends. A failed test prints its output.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{Log: new(output.Log), t: t, cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.Log, p.Log, pipeDelay
	require.NoError(t, cmd.Start())
	go func() {
		defer close(p.exited)
		p.err = cmd.Wait()
		if cmd.SysProcAttr != nil && cmd.SysProcAttr.Setpgid {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // children left in its process group
		}
	}()
	t.Cleanup(func() {
		_ = p.Stop(os.Kill)
		if t.Failed() {
			log := p.Log.String()
			t.Logf("%s:\n%s", cmd, log[max(0, len(log)-maxLogBytes):])
		}
	})
	return p
}

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Wait waits for the process to exit and returns its exit error. After Timeout it kills the
// process and fails the test.
func (p *Process) Wait() error {
	select {
	case <-p.exited:
	case <-time.After(Timeout):
		p.t.Errorf("%s did not exit within %s", p.cmd, Timeout)
		_ = p.cmd.Process.Kill()
		<-p.exited
	}
	return p.err
}

// Stop sends sig, unless the process has already exited, and calls Wait.
func (p *Process) Stop(sig os.Signal) error {
	_ = p.cmd.Process.Signal(sig)
	return p.Wait()
}

// Kill simulates a crash of the process, which must be running.
func (p *Process) Kill() {
	p.t.Helper()
	require.True(p.t, p.Running(), "%s has already exited", p.cmd)
	_ = p.Stop(os.Kill)
}

// Interrupt simulates Ctrl-C and requires a clean exit.
func (p *Process) Interrupt() {
	p.t.Helper()
	require.True(p.t, p.Running(), "%s has already exited", p.cmd)
	require.NoError(p.t, p.Stop(os.Interrupt))
}

// WaitUntil polls ready, and fails the test as soon as the process exits or Timeout passes.
func (p *Process) WaitUntil(ready func() bool) {
	p.t.Helper()
	deadline := time.After(Timeout)
	for !ready() {
		select {
		case <-p.exited:
			p.t.Fatalf("%s exited before it was ready: %v", p.cmd, p.err)
		case <-deadline:
			_ = p.Stop(syscall.SIGQUIT) // makes a Go program log its goroutines
			p.t.Fatalf("%s was not ready within %s", p.cmd, Timeout)
		case <-time.After(Tick):
		}
	}
}
