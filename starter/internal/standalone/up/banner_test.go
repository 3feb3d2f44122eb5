package up

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestFolderBanner_SaysWhereTheTokenIs(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	require.Contains(t, tokenPlace(), `"egressfleet token create NAME --scope write" makes one`)

	require.NoError(t, os.WriteFile(folder.TokenFile, []byte("hunter2\n"), 0o600))
	require.Equal(t, "in the file "+filepath.Join(dir, "token"), tokenPlace())
}
