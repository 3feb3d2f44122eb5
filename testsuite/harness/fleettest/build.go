package fleettest

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// The main packages of the two programs.
const (
	CLIPackage    = "./starter/egressfleet"
	WorkerPackage = "./worker/egressfleet-worker"
)

var (
	builtPrograms string
	skipReason    string // see Skip
)

// Main is the body of a suite's TestMain. It installs the programs and any further main packages in a temporary
// directory, where each Env then finds them, and runs the tests. Without Temporal, it does as devserver.Need does.
func Main(m *testing.M, packages ...string) {
	if _, err := devserver.CLI(); errors.Is(err, devserver.ErrNoTemporal) {
		Skip(m, err.Error())
		return
	}

	dir, err := os.MkdirTemp("", "egressfleet-programs-")
	if err != nil {
		log.Fatal(err)
	}
	if err := Install(context.Background(), dir, packages...); err != nil {
		log.Fatal(errors.Join(err, os.RemoveAll(dir)))
	}
	builtPrograms = dir
	m.Run()
	_ = os.RemoveAll(dir)
}

// Skip replaces Main. It builds nothing, and skips each test that asks for an Env.
func Skip(m *testing.M, reason string) {
	skipReason = reason
	m.Run()
}

func skipIfNotBuilt(t *testing.T) {
	t.Helper()
	if skipReason != "" {
		_, _ = devserver.CLI() // so that a cached result ends when Temporal appears
		t.Skip(skipReason)
	}
}

// Programs returns the directory of Main.
func Programs() string {
	if builtPrograms == "" {
		panic("the suite's TestMain must call fleettest.Main")
	}
	return builtPrograms
}

// Install builds the CLI, the worker and any further main packages into the existing directory dir. It links the
// Temporal CLI next to them, where the CLI looks first.
func Install(ctx context.Context, dir string, packages ...string) error {
	temporal, err := devserver.CLI()
	if err != nil {
		return err
	}
	if err := os.Symlink(temporal, filepath.Join(dir, "temporal")); err != nil {
		return err
	}
	return Build(ctx, dir, append([]string{CLIPackage, WorkerPackage}, packages...)...)
}

// Build compiles main packages into the existing directory dir.
//
// Linking takes seconds, so Build starts from copies of the programs in bin/. The go command keeps a copy whose build
// ID matches the sources and the flags, and replaces any other. Running bin/ itself would test an outdated program
// under a bare `go test`, and a build during the test would change it.
func Build(ctx context.Context, dir string, packages ...string) error {
	root, err := devserver.Root()
	if err != nil {
		return err
	}
	for _, pkg := range packages {
		built := filepath.Join(root, "bin", filepath.Base(pkg))
		if _, err := os.Stat(built); err != nil {
			continue
		}
		// A file that this process wrote might not be runnable at once; see program.WriteExecutable.
		if err := runIn(ctx, root, "cp", built, dir); err != nil {
			return err
		}
	}
	return runIn(ctx, root, append([]string{"go", "build", "-ldflags=-w", "-o", dir}, packages...)...)
}

// ShortenMinutes gives e programs whose "run" counts a second for each minute of its limits that take hours.
func (e *Env) ShortenMinutes() {
	e.T.Helper()
	const flags = "-ldflags=-w -X github.com/egressfleet/egressfleet/starter/internal/run/runner.shortMinute=1s"
	dir := e.T.TempDir()
	require.NoError(e.T, runIn(e.T.Context(), RepoPath(e.T, "."), "go", "build", flags, "-o", dir, CLIPackage))
	for _, name := range []string{filepath.Base(WorkerPackage), "temporal"} {
		require.NoError(e.T, os.Symlink(filepath.Join(e.Bin, name), filepath.Join(dir, name)))
	}

	// The cleanups that were registered earlier run after dir has been removed.
	usual := e.Bin
	e.T.Cleanup(func() { e.Bin = usual })
	e.Bin = dir
}

func runIn(ctx context.Context, dir string, argv ...string) error {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // arguments come from the test
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
