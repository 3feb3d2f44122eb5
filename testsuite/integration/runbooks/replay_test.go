//go:build tools

package runbooks_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// replayHistories runs the runbook's replay step in a copy of the repository, since it writes
// files.
func (s *session) replayHistories(names []string) {
	s.T.Helper()
	const recorded = "workflows/proxy/testdata/replay"
	checkout := s.Path("checkout")
	require.NoError(s.T, copySources(fleettest.RepoPath(s.T, "."), checkout))
	require.NoError(s.T, os.MkdirAll(filepath.Join(checkout, recorded), 0o700))
	require.NoError(s.T, os.Symlink(s.Bin, filepath.Join(checkout, "bin")))
	out := s.mustRun("cd checkout\n" + s.block(upgradePage, "./testsuite/replay") + "cd ..")
	require.NotEmpty(s.T, names)
	for _, name := range names {
		require.Regexp(s.T, `--- PASS: \w+/own-proxy-default-`+name+`\.json`, out)
	}
	require.Len(s.T, regexp.MustCompile(`--- PASS: \w+/own-`).FindAllString(out, -1), len(names), out)
	left, err := os.ReadDir(filepath.Join(checkout, recorded))
	require.NoError(s.T, err)
	require.Empty(s.T, left, "the exported histories hold plaintext specs and must be removed")
}

// copySources copies the files needed to compile the module.
func copySources(from, to string) error {
	skipped := []string{"bin", "dist", "docs", "testdata", "node_modules"}
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		rel, _ := filepath.Rel(from, path)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && rel != "." && (strings.HasPrefix(entry.Name(), ".") || slices.Contains(skipped, entry.Name())):
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		case !entry.Type().IsRegular():
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), text, 0o600)
	})
}
