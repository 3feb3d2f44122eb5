package dev

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestRun_ReportsEveryMissingProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	err := Run(t.Context(), Settings{dir: t.TempDir(), backend: backend{beside: []string{"my-fake"}}}, nil, io.Discard)
	for _, name := range []string{"temporal", "egressfleet-worker", "my-fake"} {
		require.ErrorContains(t, err, name)
	}
}

func TestRun_RejectsForeignDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "thesis.txt"), nil, 0o600))
	require.ErrorContains(t, Run(t.Context(), Settings{dir: dir}, nil, io.Discard), "is not empty and was not created by")
	require.FileExists(t, filepath.Join(dir, "thesis.txt"))
	require.NoFileExists(t, filepath.Join(dir, statedir.DevLockFile))
}

func allTypes() providertype.Table { return builtin.Table(all.Factories()) }
