package shellquote_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
)

func TestFindProgram_UsesANameOnlyIfPathLeadsToThisProgram(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range []string{"new/egressfleet", "old/egressfleet", "own/myfleet"} {
		require.NoError(t, os.Mkdir(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, nil, 0o700))
	}
	require.NoError(t, os.Mkdir("links", 0o700))
	require.NoError(t, os.Symlink("../new/egressfleet", "links/egressfleet"))

	for _, c := range []struct{ calledAs, path, want string }{
		{"egressfleet", "new", "egressfleet"},
		{"new/egressfleet", "new", "egressfleet"},
		{"new/egressfleet", "links", "egressfleet"},
		{"new/egressfleet", "own", dir + "/new/egressfleet"},
		{"new/egressfleet", "old", dir + "/new/egressfleet"},
		{"own/myfleet", "own", "myfleet"},
		{"gone", "own", "egressfleet"},
	} {
		t.Setenv("PATH", filepath.Join(dir, c.path))
		require.EqualValues(t, c.want, shellquote.FindProgram(c.calledAs), "%+v", c)
	}
}

func TestInto_ChangesOnlyCommands(t *testing.T) {
	const prose = "egressfleet is ready\negressfleet: held by egressfleet hold; see \"egressfleet-worker replay\"\n" +
		"Reason given: “ran\n  \"egressfleet rotate\" by hand”.\n"
	got := shellquote.Program("/My $1/egressfleet").Into(prose + "Run \"egressfleet up\", or:\n  egressfleet down\n")
	require.Equal(t, prose+"Run \"'/My $1/egressfleet' up\", or:\n  '/My $1/egressfleet' down\n", got)
}
