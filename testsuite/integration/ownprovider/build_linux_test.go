package ownprovider

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const guide = "docs/internals/adding-a-provider.md"

var (
	// fileComment matches the first line of a code block that is a whole file.
	fileComment  = regexp.MustCompile(`^// (\S+\.go)\n`)
	godebugLine  = regexp.MustCompile(`(?m)^godebug (\S+)$`)
	uncheckedRow = regexp.MustCompile(`\w+ is not checked: .*`)
)

// buildPrograms follows the guide in an empty directory beside the checkout: it writes each file, and runs each block
// of go commands. It returns the directory of the programs.
func buildPrograms(t *testing.T) string {
	t.Helper()
	parent := t.TempDir()
	require.NoError(t, os.Symlink(fleettest.RepoPath(t, "."), filepath.Join(parent, "egressfleet")))
	dir := filepath.Join(parent, "myfleet")
	require.NoError(t, os.Mkdir(dir, 0o700))

	for _, block := range manual.Blocks(fleettest.ReadRepoFile(t, guide)) {
		file := fileComment.FindStringSubmatch(block.Code)
		isGoCommands := block.Language == "sh" && strings.HasPrefix(block.Code, "go ")
		switch {
		case file != nil:
			path := filepath.Join(dir, file[1])
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
			require.NoError(t, os.WriteFile(path, []byte(block.Code), 0o600))
		case isGoCommands:
			runGoCommands(t, dir, block.Code)
		}
	}
	return filepath.Join(dir, "bin")
}

// runGoCommands returns the output of a script. Modules come only from Go's cache or from the module proxy. The proxy
// is needed at most once, because "go mod tidy" also reads the modules that the tests of each dependency import.
func runGoCommands(t *testing.T, dir, script string) string {
	t.Helper()
	proxies, err := exec.CommandContext(t.Context(), "go", "env", "GOPROXY").Output()
	require.NoError(t, err)
	onlyProxies := strings.TrimSuffix(strings.TrimSpace(string(proxies)), ",direct")

	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOPROXY="+onlyProxies, "GOSUMDB=off", "GOWORK=off")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, out)
	return string(out)
}

// requireOurGodebug checks that a program has each godebug setting of our go.mod. Go reads those only from the main
// module, so the guide must repeat them.
func requireOurGodebug(t *testing.T, programFile string) {
	t.Helper()
	info, err := buildinfo.ReadFile(programFile)
	require.NoError(t, err)
	var built []string
	for _, setting := range info.Settings {
		if setting.Key == "DefaultGODEBUG" {
			built = strings.Split(setting.Value, ",")
		}
	}

	lines := godebugLine.FindAllStringSubmatch(fleettest.ReadRepoFile(t, "go.mod"), -1)
	require.NotEmpty(t, lines, "go.mod has no godebug line")
	for _, line := range lines {
		require.Contains(t, built, line[1], "%s lacks a godebug line of go.mod", guide)
	}
}

// requireUncheckedRowsAreShown runs the guide's command for the rows that the conformance suite has left out, and
// looks for the lines that the guide quotes.
func requireUncheckedRowsAreShown(t *testing.T) {
	t.Helper()
	quoted := 0
	for _, block := range manual.Blocks(fleettest.ReadRepoFile(t, guide)) {
		if block.Language != "console" {
			continue
		}
		out := runGoCommands(t, fleettest.RepoPath(t, "."), block.Commands())
		for _, line := range uncheckedRow.FindAllString(block.Code, -1) {
			require.Contains(t, out, line)
			quoted++
		}
	}
	require.NotZero(t, quoted, "%s quotes no row that is not checked", guide)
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
