//go:build tools

package run

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// stoppedStatus returns the output of "status", and requires the exit code for a fleet that is not running.
func (f *folder) stoppedStatus(flags ...string) string {
	f.T.Helper()
	out, err := f.Command("egressfleet", append([]string{"status"}, flags...)...).Output()
	exit, hasFailed := errors.AsType[*exec.ExitError](err)
	require.True(f.T, hasFailed, "%s", out)
	require.Equal(f.T, 5, exit.ExitCode(), "%s%s", out, exit.Stderr)
	f.T.Logf("status:\n%s", out)
	return string(out)
}

// readNamedFile returns the content of the file whose path follows a label in a command's output.
func readNamedFile(t *testing.T, output, label string) string {
	t.Helper()
	path := regexp.MustCompile(label + ` +(/\S+\.jsonl?)`).FindStringSubmatch(output)
	require.NotNil(t, path, "no %q in:\n%s", label, output)
	text, err := os.ReadFile(path[1])
	require.NoError(t, err)
	return string(text)
}

func TestMorningAfter_StatusShowsTheLatestRunWithoutAnyFlag(t *testing.T) {
	t.Parallel()
	const host = "morning.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	pages := s.urls(host, 3)[1:]
	crawl := slices.Concat([]string{"run"}, lenientLoop, pages)

	f.Run("egressfleet", crawl...)
	status := f.stoppedStatus()
	require.Regexp(t, `^Latest run sh, .*\nExit code +0\nPages +3 served, 0 missing, 0 refused by a rule\n`, status)
	require.NotContains(t, status, "CRITICAL")

	// A run that fails before its command starts is kept too, without the words that may be secret.
	_, err := f.TryRun("egressfleet", "run", "--", "KEY=sentinel", "true")
	require.Error(t, err)
	status = f.stoppedStatus()
	require.Contains(t, status, "127: its command cannot be run")
	require.NotContains(t, status+readNamedFile(t, status, "Summary"), "sentinel")
	require.NotContains(t, status, "CRITICAL")

	// The next night, the site disallows one page, and answers another with 403, as nginx does for a loop of links.
	s.write("root/robots.txt", "User-agent: ShopBot\nDisallow: /pages/0\n")
	require.NoError(t, os.Remove(s.dir+"/root/pages/2"))
	require.NoError(t, os.Symlink("2", s.dir+"/root/pages/2"))
	output, err := f.TryRun("egressfleet", crawl...)
	require.Error(t, err, output)
	require.Contains(t, readNamedFile(t, output, "and listed in"), pages[2])
	status = f.stoppedStatus()
	require.Regexp(t, `Exit code +123: \w`, status)
	require.Regexp(t, `the exit code was 0,\s+2\s+fewer\s+served,\s+1\s+more\s+missing,\s+1\s+more\s+refused`, status)
	require.Contains(t, readNamedFile(t, status, "Missing"), pages[2])
	require.Contains(t, readNamedFile(t, status, "Refused"), pages[0])

	// A killed run does not leave the one before it as the latest.
	killed := f.startShell()
	require.NoError(t, syscall.Kill(-killed.pid, syscall.SIGKILL))
	fleettest.Eventually(t, func() bool { return !f.Exists("state/before-run") })
	require.Regexp(t, `^Latest run bash, .*\nExit code +none; it was killed`, f.stoppedStatus())

	// A run beside "up" is kept as well, but "up" is then expected to go on.
	up := f.StartFleet("up")
	beside := f.start(slices.Concat(lenientLoop, pages[1:2])...)
	beside.awaitExit(0)
	require.NoError(t, up.Stop(os.Interrupt))
	var stopped struct {
		Problems  []struct{ Kind string }
		LatestRun struct{ Files struct{ Summary string } }
	}
	require.NoError(t, json.Unmarshal([]byte(f.stoppedStatus("-o", "json")), &stopped))
	require.Len(t, stopped.Problems, 1)
	require.Equal(t, "FleetStopped", stopped.Problems[0].Kind)
	kept, err := os.ReadFile(stopped.LatestRun.Files.Summary)
	require.NoError(t, err)
	require.JSONEq(t, f.Read(beside.summaryFile), string(kept))
	f.RequireDeclaredState()

	// A report that cannot be kept costs only a warning.
	require.NoError(t, os.RemoveAll(f.Path("state/reports")))
	f.Write("state/reports", "in the way")
	output = f.Run("egressfleet", slices.Concat([]string{"run"}, lenientLoop, pages[1:2])...)
	require.Contains(t, output, "warning: cannot keep")
}
