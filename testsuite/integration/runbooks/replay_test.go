//go:build tools

package runbooks_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// replayHistories runs the runbook's replay step in a copy of the repository, since it writes
// files.
func (s *session) replayHistories(names []string) {
	s.t.Helper()
	const recorded = "workflows/proxy/testdata/replay"
	checkout := s.path("checkout")
	require.NoError(s.t, copySources(s.root, checkout))
	require.NoError(s.t, os.MkdirAll(filepath.Join(checkout, recorded), 0o700))
	require.NoError(s.t, os.Symlink(filepath.Join(s.root, "bin"), filepath.Join(checkout, "bin")))
	out := s.mustRun("cd checkout\n" + s.block(upgradePage, "TestRecordedHistoriesReplay") + "cd ..")
	require.NotEmpty(s.t, names)
	for _, name := range names {
		require.Contains(s.t, out, "--- PASS: TestRecordedHistoriesReplay/own-proxy-default-"+name+".json")
	}
	require.Equal(s.t, len(names), strings.Count(out, "--- PASS: TestRecordedHistoriesReplay/own-"), out)
	left, err := os.ReadDir(filepath.Join(checkout, recorded))
	require.NoError(s.t, err)
	require.Empty(s.t, left, "the exported histories hold plaintext specs and must be removed")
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
