package fleettest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// maxLogBytes limits the output that a failed test prints for each process.
const maxLogBytes = 128 << 10

// Process is a program.Process that belongs to a test, and fails it instead of returning errors.
type Process struct {
	Log *output.Log // standard output and standard error

	t       testing.TB
	process *program.Process
}

// Start starts cmd and kills it when the test ends. A failed test prints its output.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	log := new(output.Log)
	process, err := program.Start(cmd.String(), cmd, log)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = process.Kill()
		if t.Failed() {
			text := log.String()
			t.Logf("%s:\n%s", cmd, text[max(0, len(text)-maxLogBytes):])
		}
	})
	return &Process{Log: log, t: t, process: process}
}

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool { return p.process.Alive() == nil }

// Wait waits for the process to exit and returns its exit error. After Timeout it kills the
// process and fails the test.
func (p *Process) Wait() error { return p.failIfKilled(p.process.Wait(Timeout)) }

// Stop sends sig, unless the process has already exited, and waits like Wait.
func (p *Process) Stop(sig os.Signal) error { return p.failIfKilled(p.process.Terminate(sig, Timeout)) }

func (p *Process) failIfKilled(err error) error {
	if errors.Is(err, program.ErrKilled) {
		p.t.Error(err)
	}
	return err
}

// Kill simulates a crash of the process, which must be running.
func (p *Process) Kill() {
	p.t.Helper()
	require.NoError(p.t, p.process.Kill())
}

// Signal sends sig to the process, which must be running.
func (p *Process) Signal(sig syscall.Signal) {
	p.t.Helper()
	require.NoError(p.t, p.process.Alive())
	require.NoError(p.t, syscall.Kill(p.process.PID(), sig))
}

// Interrupt simulates Ctrl-C and requires a clean exit.
func (p *Process) Interrupt() {
	p.t.Helper()
	require.NoError(p.t, p.process.Alive())
	require.NoError(p.t, p.Stop(os.Interrupt))
}

// WaitUntil polls ready, and fails the test as soon as the process exits or Timeout passes.
func (p *Process) WaitUntil(ready func() bool) {
	p.t.Helper()
	// The test's context has already ended when a cleanup waits.
	err := p.process.WaitUntil(context.WithoutCancel(p.t.Context()), Timeout, func(context.Context) error {
		if ready() {
			return nil
		}
		return errors.New("the condition is false")
	})
	if err != nil {
		_ = p.Stop(syscall.SIGQUIT) // makes a Go program log its goroutines
		p.t.Fatal(err)
	}
}

// RunIsolated runs a program without the user's configuration of pip and git.
func RunIsolated(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...) //nolint:gosec // arguments come from the test
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "PIP_CONFIG_FILE=" + os.DevNull}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", cmd, out)
	return string(out)
}
