package tokens_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/starter/internal/tokens"
)

const oldEntry = "{name: old, sha256: HASH, scopes: [admin]}"

var keptEntry = `{"name": "kept", "sha256": "` + tokens.Hash("kept") + `", "scopes": ["read"], "labels": "!gold"}`

func TestDelete_KeepsTheRestOfTheFile(t *testing.T) {
	for name, c := range map[string]struct{ before, entry, after string }{
		"first": {"# note\n\ntokens:\n\n", "    -   " + oldEntry + " # gone\n", "\n    # note\n    - " + keptEntry},
		"last":  {"tokens:\n- " + keptEntry + "\n", "-\n  name: old\n\n  sha256: HASH\n  scopes:\n  - admin\n", "# note"},
		"CRLF":  {"\ufefftokens:\r\n", "  - " + oldEntry + "\r\n", "  - " + keptEntry + "\r\n"},
	} {
		path, _ := write(t, c.before+c.entry+c.after)
		left, err := tokens.Delete(path, "old")
		require.NoError(t, err, name)
		assert.Equal(t, 1, left, name)
		assert.Equal(t, strings.TrimPrefix(c.before, "\ufeff")+c.after, read(t, path), name) // an edit writes plain UTF-8
	}
}

func TestDelete_EditsOtherLayouts(t *testing.T) {
	for _, text := range []string{
		"# note\ntokens: [" + oldEntry + ", " + keptEntry + "]\n",
		"tokens: # note\n- " + keptEntry + "\n- " + oldEntry + "\n...\n",
		"tokens: [" + oldEntry + ", {name: kept, sha256: " + tokens.Hash("kept") +
			", scopes: [gateway], sites: [2001:db8::]}]\n",
		`{"tokens": [{"name": "old", "sha256": "HASH", "scopes": ["admin"]}, ` + keptEntry + `]}`,
	} {
		path, before := write(t, text)
		for _, name := range []string{"old", "kept"} {
			find(t, path, "kept")
			_, err := tokens.Delete(path, name)
			require.NoError(t, err, text)
			after := read(t, path)
			assert.NotContains(t, after, tokens.Hash(name))
			assert.Equal(t, strings.Count(before, "# note"), strings.Count(after, "# note"), after)
			assert.Equal(t, json.Valid([]byte(before)), json.Valid([]byte(after)), after)
		}
	}
}

func TestDelete_RevokesTheLastTokenAtTheNextReload(t *testing.T) {
	for _, text := range []string{"tokens:\n  - " + oldEntry, "tokens: " + oldEntry} {
		path, _ := write(t, text)
		now := time.Unix(0, 0)
		running, err := access.Open(path, nil, func() time.Time { return now })
		require.NoError(t, err)
		grant := running.Find("old")
		left, err := tokens.Delete(path, "old")
		require.NoError(t, err)
		assert.Zero(t, left)
		assert.Equal(t, "tokens: []\n", read(t, path))
		require.NoError(t, os.Chtimes(path, now, now))
		now = now.Add(time.Second)
		assert.Nil(t, running.Find("old"))
		assert.True(t, grant.Removed())
	}
}

func TestDelete_KeepsTheModeAndALink(t *testing.T) {
	path, _ := write(t, "tokens: ["+oldEntry+"]")
	require.NoError(t, os.Chmod(path, 0o640))
	link := filepath.Join(filepath.Dir(path), "link")
	require.NoError(t, os.Symlink("tokens.yaml", link))
	_, err := tokens.Delete(link, "old")
	require.NoError(t, err)
	assert.NotContains(t, read(t, path), "old")
	assert.Equal(t, fs.FileMode(0o640), mode(t, path))
	assert.Equal(t, fs.ModeSymlink, mode(t, link).Type())
}

func TestDelete_LeavesTheFileAloneAfterAnError(t *testing.T) {
	anchors := "tokens:\n- {name: a, sha256: " + tokens.Hash("a") + ", scopes: &s [admin]}\n" +
		"- {name: old, sha256: HASH, scopes: &s [read]}\n- {name: c, sha256: " + tokens.Hash("c") + ", scopes: *s}\n"
	for _, c := range []struct{ text, names, want string }{
		{"tokens: [" + oldEntry + "]", "odl", `did you mean "old"?`},
		{"tokens: [" + oldEntry + "]", "old hunter2", "the name in position 2"},
		{"tokens: [" + oldEntry + ", {name: b}]", "old", "sha256"},
		{anchors, "old", "other entries would change"},
	} {
		path, before := write(t, c.text)
		_, err := tokens.Delete(path, strings.Fields(c.names)...)
		require.ErrorContains(t, err, c.want)
		assert.NotContains(t, err.Error(), "hunter2")
		assert.Equal(t, before, read(t, path))
		files, err := os.ReadDir(filepath.Dir(path))
		require.NoError(t, err)
		assert.Len(t, files, 1)
	}
}

func TestList_ReadsEverySpellingOfARestriction(t *testing.T) {
	path, _ := write(t, "tokens:\n- {Name: old, sha256: HASH, scopes: Read, namespaces: 007, labels: {team: a}, "+
		"sharedSecrets: []}\n")
	got, err := tokens.List(path)
	require.NoError(t, err)
	want := reader("old")
	want.Namespaces, want.Labels, want.SharedSecrets = []string{"007"}, "team=a", []string{}
	assert.Equal(t, []tokens.Entry{want}, got)
}
