package settings

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestCheckSecretsDir_RefusesOnlyTheLossOfADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("old", 0o700))
	require.NoError(t, os.Mkdir("new", 0o700))
	check := func(from, to string) error {
		previous := Folder{Config: config.Config{SecretsDir: from}}
		return Folder{Config: config.Config{SecretsDir: to}}.CheckSecretsDir(previous)
	}
	require.ErrorContains(t, check("old", "nwe"), `secretsDir: "nwe" is not a directory`)
	require.NoError(t, check("old", "new"))
	require.NoError(t, check("old", ""), "the secrets may be in variables now")
	require.NoError(t, check("missing", "missing"))
	require.NoError(t, check("", "missing"))
}

func TestLoadPoolFile_IsOptional(t *testing.T) {
	t.Chdir(t.TempDir())
	entries, err := LoadPoolFile()
	require.NoError(t, err)
	require.Empty(t, entries)

	require.NoError(t, os.WriteFile(folder.PoolFile, []byte("kind: ["), 0o600))
	_, err = LoadPoolFile()
	require.ErrorContains(t, err, folder.PoolFile)
}
