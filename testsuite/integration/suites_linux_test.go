// Package integration checks that every slow suite, each a package below it, can be reached.
package integration

import (
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func full(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "../../.ci/full", args...).CombinedOutput()
	return string(out), err
}

func TestFull_ExpandsGroupsAndRunsEachSuiteOnce(t *testing.T) {
	out, err := full(t, "--list", "traces", "operate", "kvm")
	require.NoError(t, err)
	require.Equal(t, "traces\noperator\nrunbooks\nalerts\nkvm\n", out)

	out, err = full(t, "--list", "operate", "crawls")
	require.EqualError(t, err, "exit status 2")
	require.Regexp(t, `(?s)unknown group or suite "crawls".*\ncrawl\n +run `, out)
}

// dryRun returns the commands that `make test-NAME` would run, on a machine that has all but one missing program.
func dryRun(t *testing.T, name, missing string, env ...string) (string, error) {
	t.Helper()
	const script = `
		id() { echo 0; }
		command() { test "$2" != "$MISSING"; }
		make() { echo "ran make $*"; return "${MAKE_STATUS:-0}"; }
		exec() { echo "ran $*"; exit; }
		export -f id command make exec
		../../.ci/full --no-install "$0"`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script, name)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "MISSING=" + missing}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestFull_RunsASuiteAsDeclared(t *testing.T) {
	out, err := dryRun(t, "soak", "", "SOAK=3m", "TIMEOUT=1h")
	require.NoError(t, err)
	require.Regexp(t, "^ran make .* tool-temporal build\n", out)
	require.Contains(t, out, "ran go test -count=1 -tags=tools -timeout 1h ./testsuite/integration/soak -v -soak 3m\n")
}

func TestFull_RunsNoTestOfASuiteThatIsNotReady(t *testing.T) {
	out, err := dryRun(t, "limits", "squid")
	require.Error(t, err)
	require.Equal(t, "ci: squid is not installed; on Debian, .ci/full limits installs it\n", out)

	out, err = dryRun(t, "limits", "", "MAKE_STATUS=2")
	require.Error(t, err)
	require.NotContains(t, out, "go test")

	out, err = dryRun(t, "crawl", "")
	require.Error(t, err)
	require.Contains(t, out, "crawl is a group")

	out, err = dryRun(t, "limit", "")
	require.Error(t, err)
	require.Contains(t, out, `unknown suite "limit"`)
}

// Without its build tag, a package passes with no tests, so nothing else would notice one that no target names.
func TestMakefile_NamesEveryPackageWithTaggedTests(t *testing.T) {
	recipes, err := os.ReadFile("../suites.mk")
	require.NoError(t, err)
	words := strings.Fields(strings.ReplaceAll(string(recipes), "$(SUITES)", "./testsuite/integration"))
	suites, err := full(t, "--list")
	require.NoError(t, err)
	for name := range strings.FieldsSeq(suites) {
		commands, err := dryRun(t, name, "")
		require.NoError(t, err, commands)
		words = append(words, strings.Fields(commands)...)
	}

	tagged := build.Default
	tagged.BuildTags = []string{"tools", "integration"}
	countTests := func(c build.Context, dir string) int {
		pkg, _ := c.ImportDir(dir, 0) // it is empty if no file matches
		return len(pkg.TestGoFiles) + len(pkg.XTestGoFiles)
	}

	dirs, err := filepath.Glob("*")
	require.NoError(t, err)
	require.Contains(t, dirs, "upgrade")
	for _, dir := range append(dirs, "../e2e") {
		isNamed := slices.Contains(words, "./testsuite/integration/"+dir)
		if countTests(tagged, dir) > countTests(build.Default, dir) && !isNamed {
			t.Errorf("no make target runs the tagged tests of %s", dir)
		}
	}
}
