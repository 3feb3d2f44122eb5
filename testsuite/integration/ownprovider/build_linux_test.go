package ownprovider

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	module = "github.com/egressfleet/egressfleet"
	guide  = "docs/internals/adding-a-provider.md"
)

// fileComment matches the first line of a code block that is a whole file.
var fileComment = regexp.MustCompile(`^// (\S+\.go)\n`)

// buildPrograms builds the guide's module without a network, and returns the directory of its programs.
func buildPrograms(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	run := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOPROXY=off", "GOWORK=off")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "go %v\n%s", args, out)
	}
	for _, block := range manual.Blocks(fleettest.ReadRepoFile(t, guide)) {
		if match := fileComment.FindStringSubmatch(block.Code); match != nil {
			write(match[1], block.Code)
		}
	}
	// These stand in for "go mod tidy", which would download the tests of every dependency.
	write("go.mod", fleettest.ReadRepoFile(t, "go.mod"))
	write("go.sum", fleettest.ReadRepoFile(t, "go.sum"))
	run("mod", "edit", "-module=example.com/myfleet", "-require="+module+"@v0.0.0",
		"-replace="+module+"="+fleettest.RepoPath(t, "."))
	run("build", "-buildvcs=false", "-ldflags=-s -w", "-o", "bin/", "./egressfleet", "./egressfleet-worker")
	return filepath.Join(dir, "bin")
}

// installOnPath returns a directory with Temporal, and with a worker that the CLI must not prefer to its own.
func installOnPath(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	temporalCLI, err := devserver.CLI()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(temporalCLI, filepath.Join(dir, "temporal")))
	const otherWorker = "#!/bin/sh\necho this is the worker on PATH\nexit 1\n"
	require.NoError(t, program.WriteExecutable(filepath.Join(dir, "egressfleet-worker"), otherWorker))
	return dir
}
