package reload

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
)

func TestMemory_KeepsItsStoredForm(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "state", MemoryFile)
	memory := Memory{"a": {Paths: []string{"a.yaml"}, Kept: Texts{[]byte("1")}, Missing: true}}
	require.NoError(t, memory.Save(path))
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.JSONEq(t, `{"format":1,"files":{"a":{"paths":["a.yaml"],"kept":["MQ=="],"missing":true}}}`, string(text))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	loaded, err := LoadMemory(path)
	require.NoError(t, err)
	require.Equal(t, memory, loaded)

	for text, want := range map[string]string{"{": "is damaged", `{"format":2}`: "has format 2"} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := LoadMemory(path)
		require.ErrorContains(t, err, want)
	}
}

func TestMemory_IsForgottenIfItCannotBeUpdated(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), MemoryFile)
	require.NoError(t, Memory{"old": {}}.Save(path))
	require.NoError(t, os.Mkdir(path+atomicfile.TempSuffix, 0o700))
	err := Memory{"new": {}}.Save(path)
	require.Error(t, err)
	require.NotErrorIs(t, err, ErrOutdated)
	loaded, err := LoadMemory(path)
	require.NoError(t, err)
	require.Empty(t, loaded)
}

func TestMemory_SaysIfTheOutdatedFileRemains(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), MemoryFile)
	// Even root can neither replace, remove nor truncate a directory that has an entry.
	require.NoError(t, os.MkdirAll(filepath.Join(path, "entry"), 0o700))
	require.ErrorIs(t, Memory{"new": {}}.Save(path), ErrOutdated)
}
