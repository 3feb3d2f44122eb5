package access_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
)

// tokensNamed returns a file in which each token is its own name.
func tokensNamed(names ...string) string {
	text := "tokens:\n"
	for _, name := range names {
		text += "- {name: " + name + ", scopes: [gateway], sha256: " + hashOf(name) + "}\n"
	}
	return text
}

func TestFind_TakesOnlyNewTokensFromAnUnfinishedEdit(t *testing.T) {
	t.Parallel()
	for finished, keepsNew := range map[string]bool{
		tokensNamed("new", "a", "b"): true, tokensNamed("a", "b"): false, tokensNamed("new") + "[": false,
	} {
		f := newFixture(t, tokensNamed("a", "b"))
		a, b := f.Find("a"), f.Find("b")
		f.write(strings.ReplaceAll(tokensNamed("a"), "gateway", "admin") + strings.TrimPrefix(tokensNamed("new"), "tokens:"))
		added := f.Find("new")
		require.NotNil(t, added)
		require.Same(t, added, f.Find("new"))
		require.Same(t, a, f.Find("a"))
		require.Same(t, b, f.Find("b"))

		f.write(finished)
		f.lookLater()
		require.Same(t, b, f.Find("b"))
		require.Equal(t, keepsNew, f.Find("new") == added, finished)
		require.Equal(t, !keepsNew, added.Removed(), finished)
	}
}

func TestReopen_NeverBringsBackARevokedToken(t *testing.T) {
	t.Parallel()
	const typo, missing, lostWhileRunning = "  oops: [", "missing", "lost"
	both := tokensNamed("a", "b")
	for name, c := range map[string]struct {
		starts []string // the file at each
		want   []string
	}{
		"typo":                   {[]string{both + typo, both + typo}, []string{"a", "b"}},
		"upper case":             {[]string{strings.ToUpper(both) + typo}, []string{"a", "b"}},
		"removed with a typo":    {[]string{tokensNamed("a") + typo}, []string{"a"}},
		"added with a typo":      {[]string{tokensNamed("a", "b", "c") + typo}, []string{"a", "b"}},
		"commented out":          {[]string{strings.Replace(both, "- ", "# - ", 1) + typo}, []string{"b"}},
		"deleted while stopped":  {[]string{missing, missing}, nil},
		"deleted while running":  {[]string{lostWhileRunning, missing}, []string{"a", "b"}},
		"removed, and then lost": {[]string{tokensNamed("a") + typo, lostWhileRunning}, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "tokens.yaml")
				filetime.Write(t, path, both, time.Now())
				tokens, file, err := access.Reopen(path, nil, nil)
				require.NoError(t, err)
				for _, text := range c.starts {
					require.NoError(t, os.RemoveAll(path))
					if text == lostWhileRunning {
						for range 2 {
							<-time.After(reload.Quiet)
							tokens.Look()
						}
					}
					last := file.State()
					if text != lostWhileRunning && text != missing {
						filetime.Write(t, path, text, time.Now())
					}
					tokens, file, err = access.Reopen(path, nil, reload.Memory{last.Name: last.Record})
					require.NoError(t, err)
				}
				for _, token := range []string{"a", "b", "c"} {
					require.Equal(t, slices.Contains(c.want, token), tokens.Find(token) != nil, token)
				}
				require.Error(t, tokens.Err())
				require.Equal(t, len(c.want) < 2, file.State().Loss != "")
			})
		})
	}
}

func TestReopen_TrustsNoTokenOfAFileThatCannotBeRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tokens.yaml")
		filetime.Write(t, path, tokensNamed("a"), time.Now())
		tokens, file, err := access.Reopen(path, nil, nil)
		require.NoError(t, err)
		settle := func() reload.Memory {
			for range 2 {
				<-time.After(reload.Quiet)
				tokens.Look()
			}
			require.NotNil(t, tokens.Find("a"), "a running process keeps its tokens")
			last := file.State()
			return reload.Memory{last.Name: last.Record}
		}
		worksAfterAStart := func(memory reload.Memory) bool {
			reopened, _, err := access.Reopen(path, nil, memory)
			require.NoError(t, err)
			return reopened.Find("a") != nil
		}

		require.NoError(t, os.Remove(path))
		wasMissing := settle()
		require.True(t, worksAfterAStart(wasMissing))

		require.NoError(t, os.Mkdir(path, 0o700)) // which root cannot read either
		require.False(t, worksAfterAStart(wasMissing))
		wasUnreadable := settle()
		require.False(t, worksAfterAStart(wasUnreadable))

		require.NoError(t, os.Remove(path))
		require.False(t, worksAfterAStart(wasUnreadable))
	})
}

func TestReopen_FailsIfTheFileAndItsRecordAreBothDamaged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tokens.yaml")
		filetime.Write(t, path, tokensNamed("a"), time.Now())
		_, file, err := access.Reopen(path, nil, nil)
		require.NoError(t, err)
		last := file.State()
		last.Record.Kept = last.Record.Kept[:1]

		filetime.Write(t, path, tokensNamed("a")+"[", time.Now())
		_, _, err = access.Reopen(path, nil, reload.Memory{last.Name: last.Record})
		require.ErrorContains(t, err, path)
	})
}
