//go:build linux

package kubelab

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewScratch_RemovesOnlyStaleDirectories(t *testing.T) {
	t.Parallel()
	base := filepath.Join(t.TempDir(), "kubelab")
	active, done, err := newScratch(base)
	require.NoError(t, err)
	killed := filepath.Join(base, "run-killed")
	require.NoError(t, os.MkdirAll(filepath.Join(killed, "node-a", "containerd"), 0o700))

	another, doneAnother, err := newScratch(base)
	require.NoError(t, err)
	require.NotEqual(t, active, another)
	require.NoDirExists(t, killed)
	require.DirExists(t, active)
	require.NoError(t, doneAnother())
	require.NoError(t, done())
	left, err := filepath.Glob(filepath.Join(base, "run-*"))
	require.NoError(t, err)
	require.Empty(t, left)
}
