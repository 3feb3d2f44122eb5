package tokens_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/starter/internal/tokens"
)

func reader(name string) tokens.Entry {
	return tokens.Entry{Name: name, Scopes: []access.Scope{access.ScopeRead}}
}

// write replaces HASH with the hash of the token "old".
func write(t *testing.T, text string) (path, written string) {
	t.Helper()
	path, written = filepath.Join(t.TempDir(), "tokens.yaml"), strings.ReplaceAll(text, "HASH", tokens.Hash("old"))
	require.NoError(t, os.WriteFile(path, []byte(written), 0o600))
	return path, written
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func find(t *testing.T, path, token string) *access.Grant {
	t.Helper()
	file, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	grant := file.Find(token)
	require.NotNil(t, grant)
	return grant
}

func mode(t *testing.T, path string) fs.FileMode {
	t.Helper()
	info, err := os.Lstat(path)
	require.NoError(t, err)
	return info.Mode()
}

func TestCreate_WritesAPrivateFileWithEveryRestriction(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	token, err := tokens.Create(path, tokens.Entry{
		Name: "no", Scopes: []access.Scope{access.ScopeWrite, access.ScopeGateway}, Namespaces: []string{"007"},
		Labels: "!gold", SharedSecrets: []string{}, RequestsPerSecond: 0.5,
	})
	require.NoError(t, err)
	assert.Equal(t, token, url.QueryEscape(token))
	assert.Equal(t, fs.FileMode(0o600), mode(t, path))
	assert.NotContains(t, read(t, path), token)
	assert.Contains(t, read(t, path), "requestsPerSecond: 0.5\n")
	grant := find(t, path, token)
	assert.Equal(t, "no", grant.Name)
	assert.True(t, grant.May(access.ScopeWrite) && grant.May(access.ScopeGateway) && grant.Enters("007"))
	assert.False(t, grant.Enters("default") || grant.MayUseSharedSecret("a", "b"))
	assert.Equal(t, "!gold", grant.Labels())
}

func TestCreate_KeepsWhatTheFileHas(t *testing.T) {
	const old = "{name: old, sha256: HASH, scopes: [admin]}"
	for name, c := range map[string]struct {
		text     string
		verbatim bool
	}{
		"block":         {"# note\n\ntokens:\n\n    -   " + old + "   # note\n\n# note\n", true},
		"no indent":     {"---\ntokens:\n- " + old, true},
		"CRLF":          {"# note\r\ntokens:\r\n  - " + old + "\r\n", true},
		"CR":            {"# note\r\rtokens:\r  - " + old + "\r", false},
		"only comments": {"# note", true},
		"no value":      {"# note\ntokens: # note\n# note\n", false},
		"empty list":    {"# note\ntokens: [] # note\n", false},
		"flow":          {"# note\ntokens: [" + old + "] # note\n", false},
		"tight comment": {"tokens:\n  - " + old + "# note\n", false},
		"document end":  {"tokens:\n  - " + old + " # note\n...\n", false},
		"JSON":          {`{"tokens": [{"name": "old", "sha256": "HASH", "scopes": ["admin"]}]}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			path, before := write(t, c.text)
			token, err := tokens.Create(path, reader("new"))
			require.NoError(t, err)
			after := read(t, path)
			assert.Equal(t, "new", find(t, path, token).Name)
			if strings.Contains(c.text, "HASH") {
				assert.True(t, find(t, path, "old").May(access.ScopeAdmin))
			}
			assert.Equal(t, strings.Count(before, "# note"), strings.Count(after, "# note"), after)
			assert.Equal(t, json.Valid([]byte(before)), json.Valid([]byte(after)), after)
			assert.True(t, !c.verbatim || strings.HasPrefix(after, before), after)
			if strings.Contains(before, "\r\n") {
				assert.NotRegexp(t, `[^\r]\n`, after, "mixed line endings")
			}
		})
	}
}

func TestCreate_KeepsTheModeAndALink(t *testing.T) {
	path, _ := write(t, "")
	require.NoError(t, os.Chmod(path, 0o640))
	link := filepath.Join(filepath.Dir(path), "link")
	require.NoError(t, os.Symlink("tokens.yaml", link))
	token, err := tokens.Create(link, reader("new"))
	require.NoError(t, err)
	find(t, path, token)
	assert.Equal(t, fs.FileMode(0o640), mode(t, path))
	assert.Equal(t, fs.ModeSymlink, mode(t, link).Type())
}

func TestCreate_LeavesTheFileAloneAfterAnError(t *testing.T) {
	const valid = "tokens:\n  - {name: old, sha256: HASH, scopes: [admin]}\n"
	for _, c := range []struct{ text, name, want string }{
		{valid, "old", `already has a token named "old"`},
		{valid, "Not A Label", "DNS label"},
		{"tokens: [{name: old, sha256: HASH, scopes: [admin], labels: ! gold}]", "new", "quote it"},
		{"providers: {}\n", "new", "line 1: unknown key"},
		{"<<: {tokens: [" + oldEntry + "]}\n", "new", "write one YAML document with the key tokens"},
		{"tokens: ''\n", "new", "write tokens as a list"},
	} {
		path, before := write(t, c.text)
		_, err := tokens.Create(path, reader(c.name))
		assert.ErrorContains(t, err, c.want)
		assert.ErrorContains(t, err, "/tokens.yaml")
		assert.Equal(t, before, read(t, path))
		files, err := os.ReadDir(filepath.Dir(path))
		require.NoError(t, err)
		assert.Len(t, files, 1)
	}
}

func TestCreate_ConcurrentRunsLoseNoToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	created := make([]string, 8)
	var group sync.WaitGroup
	for i := range created {
		group.Go(func() {
			var err error
			created[i], err = tokens.Create(path, reader(fmt.Sprint("job-", i)))
			assert.NoError(t, err)
		})
	}
	group.Wait()
	for _, token := range created {
		find(t, path, token)
	}
}

func TestCreate_DoesNotReplaceAPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	go os.WriteFile(path, nil, 0o600) //nolint:errcheck // it only ends the read
	_, err := tokens.Create(path, reader("new"))
	require.ErrorContains(t, err, "is not a regular file")
	assert.Equal(t, fs.ModeNamedPipe, mode(t, path).Type())
}
