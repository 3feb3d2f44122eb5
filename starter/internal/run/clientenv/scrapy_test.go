package clientenv

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The suite "scrapy" tries the directory with the real Scrapy.
func TestNew_PutsTheScrapyMiddlewareBeforeTheUsersPythonPath(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `^/[^:]+:mine:/more$`, newEnv(t, Options{}, "PYTHONPATH=mine:/more")["PYTHONPATH"])

	dir := newEnv(t, Options{}, "PYTHONPATH=")["PYTHONPATH"]
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	want := []string{filepath.Join(dir, "egressfleet_run"), filepath.Join(dir, "egressfleet_run-0.dist-info")}
	require.Equal(t, want, names, "no name may hide one of the user's modules")
	require.FileExists(t, filepath.Join(dir, "egressfleet_run", "_entry.py"))
	require.Empty(t, read(t, filepath.Join(dir, "egressfleet_run", "__init__.py")))
}
