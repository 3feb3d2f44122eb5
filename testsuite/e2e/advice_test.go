package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestAdvice_WorksWhenPastedThoughTheProgramIsNotOnPath(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	tools := t.TempDir() + "/Ann's $tools"
	require.NoError(t, os.Symlink(f.Bin, tools))
	f.Bin = tools
	f.Setenv("PATH", "/usr/bin:/bin")

	// paste runs what the first group of pattern finds in text.
	paste := func(text, pattern string) string {
		t.Helper()
		match := regexp.MustCompile(pattern).FindStringSubmatch(text)
		require.NotNil(t, match, "%s is not in:\n%s", pattern, text)
		shell := exec.CommandContext(t.Context(), "sh", "-c", match[1])
		shell.Dir = f.Dir
		shell.Env = f.Command("egressfleet").Env
		out, err := shell.CombinedOutput()
		require.NoError(t, err, "%s\n%s", match[1], out)
		return string(out)
	}

	up := f.StartFleet("up")
	paste(up.Log.String(), `(?m)^ +(.* token create .*)`)
	require.Contains(t, f.CLI("token", "list"), "crawler")

	const reason = `ran "egressfleet rotate" by hand`
	member := strings.Fields(f.CLI("get", "-o", "name"))[0]
	f.CLI("hold", member, "--reason", reason)
	for _, command := range []string{"timeline", "describe"} {
		require.Contains(t, f.CLI(command, member), reason, command)
	}
	require.Contains(t, f.CLI("explain", member), `"egressfleet rotate"`)
	f.CLI("resume", member)

	// This advice comes from the worker.
	f.CLI("gc", "pause")
	_, problem := f.WaitProblem(v1.ProblemScheduleStopped, "is paused")
	require.Contains(t, problem.Next, `"egressfleet gc resume"`, "JSON is for programs, and the same for everyone")
	require.Contains(t, paste(f.CLIFails("status"), `"(.* gc resume)"`), "resumed")

	require.Contains(t, paste(f.CLIFails("status", "default"), `Did you mean:\n(.*)`), "default")

	up.Interrupt()
	require.NotEmpty(t, f.Instances())
	paste(up.Log.String(), `and "(.* down)" deletes`)
	require.Empty(t, f.Instances())
}
