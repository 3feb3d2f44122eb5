// Package fleettest runs the built CLI and worker for black-box tests.
//
//	env := fleettest.New(t)
//	env.StartTemporal()
//	env.Write("providers.yaml", providers)
//	env.WriteConfig("test", "steadyPoll: 1s\n")
//	env.StartWorker()
//	env.Create("a", v1.ProxySpec{Provider: "local", Port: 3128})
//	p := env.WaitRunning("a")
//
// Helpers fail the test on error, and everything they start stops when the test ends.
package fleettest

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// Timeout and Tick are the defaults for polling. Timeout allows for a busy machine.
const (
	Timeout = 2 * time.Minute
	Tick    = 100 * time.Millisecond
)

// Eventually is require.Eventually with Timeout and Tick.
func Eventually(t testing.TB, condition func() bool, msgAndArgs ...any) {
	t.Helper()
	require.Eventually(t, condition, Timeout, Tick, msgAndArgs...)
}

// RepoPath returns the absolute form of a path relative to the repository root.
func RepoPath(t testing.TB, path string) string {
	t.Helper()
	root, err := devserver.Root()
	require.NoError(t, err)
	return filepath.Join(root, path)
}

// Port reserves a free TCP port.
func Port(t testing.TB) int {
	t.Helper()
	port, err := ports.Take()
	require.NoError(t, err)
	return port
}

// LocalURL returns the HTTP base URL of a loopback port.
func LocalURL(port int) string { return fmt.Sprintf("http://127.0.0.1:%d", port) }
