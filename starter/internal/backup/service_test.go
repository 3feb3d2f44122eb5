package backup_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

func TestWrite_LeavesOutTheHiddenFilesOnlyOfAHome(t *testing.T) {
	f := newFixture(t)
	f.write(".aws/credentials", "secret")
	f.write("secrets/.hidden", "ours")
	require.Empty(t, f.backUp().OfHome)

	home, err := os.Getwd()
	require.NoError(t, err)
	t.Setenv("HOME", home)
	require.Equal(t, []string{".aws"}, f.backUp().OfHome)

	t.Chdir(t.TempDir())
	f.write(".bash_history", "")
	require.True(t, f.restore().LacksProviders)
	require.NoDirExists(t, ".aws")
	require.FileExists(t, ".gitignore")
	require.FileExists(t, "secrets/.hidden")
	require.False(t, f.restore().LacksProviders)
}

func TestWrite_KeepsABackupInTheFolderOutOfGit(t *testing.T) {
	f := newFixture(t)
	require.Empty(t, f.backUp().IgnoreFile)
	f.write("old [copies]/notes", "")
	f.file = "old [copies]/a*.tar.gz"
	require.NotEmpty(t, f.backUp().IgnoreFile)
	require.Empty(t, f.backUp().IgnoreFile)
	require.Contains(t, f.read(".gitignore"), "\n"+`/old\ \[copies]/a\*.tar.gz`+"\n")

	if _, err := exec.LookPath("git"); err == nil {
		added, err := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git add . && git ls-files").Output()
		require.NoError(t, err)
		require.Contains(t, string(added), "notes")
		require.NotContains(t, string(added), "tar.gz")
	}
}

func TestRestore_BringsBackTheUsageOfAFolderWithoutDatabase(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, os.RemoveAll("state"))
	const settings = "egressfleet.yaml"
	f.write(settings, strings.Replace(f.read(settings), "\ngateway:\n",
		"\ngateway:\n  stateDir: counts\n  budgets: [{provider: local, bytes: 1GB, per: month}]\n", 1))
	f.write("counts/budgets.json", "usage")
	f.write("counts/sessions.json", "sticky")
	f.backUp()
	f.backUp() // as on the next night
	require.False(t, f.restore().LacksUsage)

	t.Chdir(t.TempDir())
	require.True(t, f.restore().LacksUsage)
	restored, err := filepath.Glob("counts/*")
	require.NoError(t, err)
	require.Len(t, restored, 1)
	require.Contains(t, budget.StateFiles("counts"), restored[0])
	require.Equal(t, "usage", f.read(restored[0]))
}

func TestRestore_BringsBackEarlierLogins(t *testing.T) {
	f := newFixture(t)
	const login = "state/gateway/logins/0a1b"
	f.write(login, "crawler:earlier")
	t.Setenv("EGRESSFLEET_GATEWAY_STATE_DIR", t.TempDir()) // which does not move the logins
	f.backUp()
	t.Chdir(t.TempDir())
	f.restore()
	require.Equal(t, "crawler:earlier", f.read(login))
}
