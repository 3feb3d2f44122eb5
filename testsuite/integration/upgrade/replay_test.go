//go:build tools

package upgrade

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// requireReplays does what the runbook asks for before a switch: this tree's worker replays the running fleet.
func requireReplays(f *fleettest.Env, args ...string) {
	f.T.Helper()
	out, err := replayWith(f, fleettest.Programs(), args...)
	require.NoError(f.T, err, out)
	require.Regexp(f.T, `every open workflow replays: .*\d Proxy\b`, out)
}

// replayWith runs the replay of the worker in a directory of programs, whichever release f has installed.
func replayWith(f *fleettest.Env, programs string, args ...string) (string, error) {
	worker := filepath.Join(programs, fleettest.WorkerProgram)
	cmd := exec.CommandContext(f.T.Context(), worker, append([]string{"replay"}, args...)...)
	cmd.Dir = f.Dir
	cmd.Env = append(os.Environ(), f.Vars...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestUpgrade_ReplayRefusesABuildWithAPlantedTimer(t *testing.T) {
	t.Parallel()
	// A Proxy passes this line at the end of every round, and so also in its last workflow task.
	const line = "\t\te.await(ctx)\n"
	planted := buildWorkerWithEdit(t, "workflows/proxy/workflow.go", line, "\t\tworkflow.NewTimer(ctx, time.Hour)\n"+line)
	releases := releasesSince(t, firstWithFolders)
	f := startFleetOf(t, releases[len(releases)-1].build(t))
	requireReplays(f.Env)

	out, err := replayWith(f.Env, planted)
	require.EqualError(t, err, "exit status 1", out)
	members := strings.Fields(f.CLI("get", "proxies", "-o", "name"))
	require.NotEmpty(t, members)
	for _, member := range members {
		id := proxy.WorkflowID("default", filepath.Base(member))
		require.Contains(t, out, "\n"+id+" does not replay: [TMPRL1100]")
	}
	require.NotContains(t, out, "pool/default/default", "the Pool's code has not changed")
	t.Log(out)

	requireTemporalWorks(f)
	requireDownDeletesInstances(f)
}

// buildWorkerWithEdit builds this tree's worker as if one text of a file had been replaced, and returns its directory.
func buildWorkerWithEdit(t *testing.T, file, from, to string) string {
	t.Helper()
	source := fleettest.ReadRepoFile(t, file)
	require.Equal(t, 1, strings.Count(source, from), "%s has changed; choose another line than %q", file, from)

	dir := t.TempDir()
	edited := filepath.Join(dir, "edited.go")
	require.NoError(t, os.WriteFile(edited, []byte(strings.Replace(source, from, to, 1)), 0o600))
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {fleettest.RepoPath(t, file): edited}})
	require.NoError(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlay, replacements, 0o600))

	build := exec.CommandContext(t.Context(),
		"go", "build", "-overlay", overlay, "-ldflags=-w", "-o", dir, fleettest.WorkerPackage)
	build.Dir = fleettest.RepoPath(t, ".")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}
