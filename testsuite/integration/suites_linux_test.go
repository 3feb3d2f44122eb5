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
	require.Regexp(t, `(?s)unknown group or suite "crawls".* crawl +run `, out)
}

// Without its build tag, a package passes with no tests, so nothing else would notice one that no target names.
func TestMakefile_NamesEveryPackageWithTaggedTests(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	require.NoError(t, err)
	words := strings.Fields(string(makefile))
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
		isNamed := slices.Contains(words, "$(SUITES)/"+dir)
		if countTests(tagged, dir) > countTests(build.Default, dir) && !isNamed {
			t.Errorf("no make target runs the tagged tests of %s", dir)
		}
	}
}
