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
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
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

// The main packages of the two programs.
const (
	CLIPackage    = "./starter/egressfleet"
	WorkerPackage = "./worker/egressfleet-worker"
)

// formerNames maps a main package to the name of its program in release 0.1.0.
var formerNames = map[string]string{CLIPackage: "starter", WorkerPackage: "worker"}

// Build compiles main packages into the existing directory dir, for suites that do not rely on
// `make build`. Like that target, it links the programs' former names to them.
func Build(ctx context.Context, dir string, packages ...string) (err error) {
	args := append([]string{"build", "-ldflags=-s -w", "-o", dir}, packages...)
	cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // arguments come from the test
	if cmd.Dir, err = devserver.Root(); err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %v: %w\n%s", packages, err, out)
	}
	for _, pkg := range packages {
		if former, ok := formerNames[pkg]; ok {
			err = errors.Join(err, os.Symlink(filepath.Base(pkg), filepath.Join(dir, former)))
		}
	}
	return err
}
