package fleettest

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// NoPageServed is what a run prints if its command has succeeded without getting a page, as "true" does.
const NoPageServed = "exiting with 123, because no site has served a page"

// RunWithoutPages calls "egressfleet run" with args, and returns its output. All must go well, except that the command
// gets no page.
func (e *Env) RunWithoutPages(args ...string) string {
	e.T.Helper()
	out, err := e.TryRun("egressfleet", append([]string{"run"}, args...)...)
	require.EqualError(e.T, err, "exit status 123", out)
	require.Contains(e.T, out, NoPageServed)
	return out
}

// RunOfOnePage starts a site on loopback, and returns the CLI's arguments for the least run that exits with 0.
func RunOfOnePage(t testing.TB) []string {
	t.Helper()
	return []string{"run", "--no-proxy", "", "--", "curl", "-fsS", testsite.Hello(t).Plain.URL}
}

// ExitCode returns the code that a shell shows for a process whose Wait has returned err.
func ExitCode(t testing.TB, err error) int {
	t.Helper()
	if err == nil {
		return 0
	}
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit)
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
