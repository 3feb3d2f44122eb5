// Package compat compares the public surface of this tree with the last release.
// Additions pass and removals fail. The baselines in testdata are committed, so the
// checks need no git history; `make compat-record` rewrites them for a new release.
//
// go-api.txt has a line for each exported name, field and method, such as
// "activities, Hint.Release: bool".
package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

const advice = "released names must keep working: restore them, and mark them deprecated if they are obsolete"

// recording reports whether the tests should rewrite the baselines.
func recording() bool { return os.Getenv("COMPAT_RECORD") != "" }

// CheckNames fails the test if a line of testdata/<baseline>.txt is missing from names.
func CheckNames(t *testing.T, baseline string, names []string) {
	t.Helper()
	file := baselinePath(t, baseline+".txt")
	if recording() {
		writeLines(t, file, slices.Compact(slices.Sorted(slices.Values(names))))
	}
	reportLost(t, missing(readLines(t, file), names))
}

// reportLost fails the test if any lines of a baseline are lost.
func reportLost(t *testing.T, lost []string) {
	t.Helper()
	if len(lost) > 0 {
		t.Errorf("removed or changed since the release:\n\t%s\n%s", strings.Join(lost, "\n\t"), advice)
	}
}

// Release returns the commit that the baselines were recorded from.
func Release(t *testing.T) string {
	t.Helper()
	return readLines(t, baselinePath(t, "release"))[0]
}

// CommandNames lists every command and flag under root, in each spelling a user can
// type. A command that is renamed but keeps its old name as an alias loses no line.
func CommandNames(root *cobra.Command) []string { return commandNames(root.Name(), root) }

func commandNames(path string, cmd *cobra.Command) []string {
	names := []string{path}
	addFlag := func(f *pflag.Flag) {
		value := ""
		if f.NoOptDefVal == "" {
			value = " VALUE"
		}
		names = append(names, path+" --"+f.Name+value)
		if f.Shorthand != "" {
			names = append(names, path+" -"+f.Shorthand+value)
		}
	}
	cmd.LocalFlags().VisitAll(addFlag)
	cmd.InheritedFlags().VisitAll(addFlag)
	for _, sub := range cmd.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			names = append(names, commandNames(path+" "+name, sub)...)
		}
	}
	return names
}

// missing returns the elements of released that current lacks.
func missing(released, current []string) []string {
	return slices.DeleteFunc(slices.Clone(released), func(name string) bool { return slices.Contains(current, name) })
}

func readLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file) //nolint:gosec // a committed baseline
	require.NoError(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func writeLines(t *testing.T, file string, lines []string) {
	t.Helper()
	require.NoError(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}

// baselinePath locates a baseline from the directory of any package in the module.
func baselinePath(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.Getwd()
	require.NoError(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, "testsuite", "compat", "testdata", name)
		}
		require.NotEqual(t, dir, filepath.Dir(dir), "no go.mod above the working directory")
		dir = filepath.Dir(dir)
	}
}
