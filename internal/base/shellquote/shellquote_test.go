package shellquote_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
)

func TestJoin_QuotesOnlyWhereNeeded(t *testing.T) {
	require.Equal(t, "down './my fleet' --forget=aws", shellquote.Join("down", "./my fleet", "--forget=aws"))
}

func TestJoin_ShellReadsTheSameWords(t *testing.T) {
	words := []string{"", "Zürich", "it's", "$HOME", "{1,2}"}
	for c := rune(1); c < 128; c++ {
		words = append(words, string(c), "1"+string(c)+"2")
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+shellquote.Join(words...))
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, strings.Join(words, "\x00")+"\x00", string(out))
}

func TestChangeDir_EntersADirectoryOfAnyName(t *testing.T) {
	parent := t.TempDir()
	for _, name := range []string{"-", "-P", "my crawl", "it's", "~", "$HOME"} {
		require.NoError(t, os.Mkdir(filepath.Join(parent, name), 0o700))
		cmd := exec.CommandContext(t.Context(), "sh", "-c", shellquote.ChangeDir(name)+" && : >here")
		cmd.Dir = parent
		cmd.Env = []string{"HOME=" + t.TempDir()}
		require.NoError(t, cmd.Run(), name)
		require.FileExists(t, filepath.Join(parent, name, "here"))
	}
}

func TestSiteAdvice_KeepsASiteFromBeingAFlagOrAPattern(t *testing.T) {
	require.Equal(t, `"egressfleet top shop.example"`, shellquote.SiteAdvice("top", "shop.example"))
	require.Equal(t, `"egressfleet top -- -shop.example"`, shellquote.SiteAdvice("top", "-shop.example"))
	require.Equal(t, `"egressfleet top '[::1]'"`, shellquote.SiteAdvice("top", "[::1]"))
}
