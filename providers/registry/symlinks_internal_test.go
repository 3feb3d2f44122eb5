package registry

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// realTempDir returns a temporary directory whose path contains no symlinks.
func realTempDir(t *testing.T) string {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	return dir
}

func TestWatchPathsOf_IncludesEverySymlink(t *testing.T) {
	t.Parallel()
	dir := realTempDir(t)
	for _, sub := range []string{"mount/..v1", "elsewhere"} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, sub), 0o750))
	}
	for _, file := range []string{"mount/..v1/key", "elsewhere/plain"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
	}
	for link, target := range map[string]string{
		"mount/..data": "..v1", "mount/key": "..data/key", // as a Secret is mounted
		"far": filepath.Join(dir, "elsewhere", "plain"), "way": "elsewhere", "loop": "loop", "broken": "nowhere/x",
	} {
		require.NoError(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	for path, want := range map[string][]string{
		"elsewhere/plain": {"elsewhere/plain"},
		"mount/key":       {"mount/key", "mount/..data", "mount/..v1/key"},
		"far":             {"far", "elsewhere/plain"},
		"way/plain":       {"way", "elsewhere/plain"},
		"way/gone":        {"way", "elsewhere/gone"},
		"broken":          {"broken", "nowhere"},
		"nowhere/a/b":     {"nowhere"},
	} {
		var got []string
		for _, watched := range watchPathsOf(filepath.Join(dir, path)) {
			got = append(got, strings.TrimPrefix(watched, dir+"/"))
		}
		require.Equal(t, want, got, path)
	}
	require.Len(t, watchPathsOf(filepath.Join(dir, "loop")), maxSymlinks, "a symlink loop must terminate")
}
