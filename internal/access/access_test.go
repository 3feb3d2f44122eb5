package access_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
)

const secret = "t0ken-of-a-crawler"

func hashOf(token string) string {
	s := sha256.Sum256([]byte(token))
	return hex.EncodeToString(s[:])
}

// fixture is a tokens file with a manual clock.
type fixture struct {
	t    *testing.T
	path string
	log  bytes.Buffer
	now  time.Time
	*access.File
}

func newFixture(t *testing.T, text string) *fixture {
	t.Helper()
	f := &fixture{t: t, path: filepath.Join(t.TempDir(), "tokens.yaml"), now: time.Unix(1e9, 0)}
	f.write(text)
	file, err := access.Open(f.path, slog.New(slog.NewTextHandler(&f.log, nil)), func() time.Time { return f.now })
	require.NoError(t, err)
	f.File = file
	return f
}

func (f *fixture) write(text string) { filetime.Write(f.t, f.path, text, f.now) }

func oneToken(fields string) string {
	return "tokens:\n- {name: crawler, sha256: " + hashOf(secret) + ", " + fields + "}\n"
}

func TestGrant_ScopeIncludesLowerScopes(t *testing.T) {
	t.Parallel()
	for scopes, highest := range map[string]int{
		"discovery": 0, "read": 1, "write": 2, "admin": 3, "write, discovery": 2, "discovery, discovery": 0,
	} {
		grant := newFixture(t, oneToken("scopes: ["+scopes+"]")).Find(secret)
		require.NotNil(t, grant)
		for i, scope := range access.Scopes() {
			require.Equal(t, i <= highest, grant.May(scope), "%s may %s", scopes, scope)
			require.Equal(t, i == highest, grant.Only(scope), "%s is %s", scopes, scope)
		}
	}
}

func TestFind_RejectsUnknownToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	for _, token := range []string{"", "t0ken", secret + " ", strings.ToUpper(secret), hashOf(secret)} {
		require.Nil(t, f.Find(token), token)
	}
	require.False(t, access.Of(t.Context()).May(access.ScopeDiscovery), "a context without a grant")
	require.False(t, access.Of(t.Context()).Sees("default", nil))
	everything := access.Of(access.With(t.Context(), access.Everything()))
	require.True(t, everything.May(access.ScopeAdmin) && everything.Sees("any", nil) && !everything.Restricted())
}

func TestGrant_RestrictsNamespacesAndLabels(t *testing.T) {
	t.Parallel()
	grant := newFixture(t, oneToken("scopes: [read], namespaces: [a, b], labels: 'team in (x, y), !old'")).Find(secret)
	require.True(t, grant.Restricted() && grant.Labelled())
	for _, c := range []struct {
		namespace string
		labels    map[string]string
		sees      bool
	}{
		{"a", map[string]string{"team": "x"}, true},
		{"b", map[string]string{"team": "y", "tier": "gold"}, true},
		{"c", map[string]string{"team": "x"}, false},
		{"a", map[string]string{"team": "z"}, false},
		{"a", map[string]string{"team": "x", "old": ""}, false},
		{"a", nil, false},
	} {
		require.Equal(t, c.sees, grant.Sees(c.namespace, c.labels), c)
	}
	require.True(t, newFixture(t, oneToken("scopes: [read], namespaces: [a]")).Find(secret).Restricted())
	require.False(t, newFixture(t, oneToken("scopes: [read]")).Find(secret).Restricted())
}

func TestGrant_RateLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read], requestsPerSecond: 2"))
	grant := f.Find(secret)
	for range 4 {
		require.Zero(t, grant.Take(f.now), "the burst is twice the rate")
	}
	require.Equal(t, 500*time.Millisecond, grant.Take(f.now))
	require.Equal(t, 500*time.Millisecond, grant.Take(f.now), "a rejected request costs nothing")
	require.Zero(t, grant.Take(f.now.Add(500*time.Millisecond)))
	require.Zero(t, access.Everything().Take(f.now), "there is no limit without a tokens file")
}

func TestFile_ReloadsAfterOneSecond(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	f.write("tokens:\n- {name: other, sha256: " + hashOf("other") + ", scopes: [write]}\n")
	f.now = f.now.Add(999 * time.Millisecond)
	require.NotNil(t, f.Find(secret))
	f.now = f.now.Add(time.Millisecond)
	require.Nil(t, f.Find(secret))
	require.True(t, f.Find("other").May(access.ScopeWrite))
}

func TestFile_KeepsTokensWhenReloadFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	f.write(oneToken("scopes: [reed]"))
	f.now = f.now.Add(time.Second)
	require.NotNil(t, f.Find(secret))
	require.Contains(t, f.log.String(), f.path)
	require.Contains(t, f.log.String(), "line 2: tokens[0].scopes[0]: is not a scope")
	require.NoError(t, os.Remove(f.path))
	before := strings.Count(f.log.String(), "\n")
	for range 3 {
		f.now = f.now.Add(time.Second)
		require.NotNil(t, f.Find(secret))
	}
	require.Equal(t, before+1, strings.Count(f.log.String(), "\n"), "the error is logged once")
	f.write(oneToken("scopes: [write]"))
	f.now = f.now.Add(time.Second)
	require.True(t, f.Find(secret).May(access.ScopeWrite))
	require.NotContains(t, f.log.String(), hashOf(secret))
}

func TestOpen_ErrorNamesKey(t *testing.T) {
	t.Parallel()
	hash := "sha256: " + hashOf(secret)
	for _, bad := range []struct{ text, want string }{
		{"token: []\n", `line 1: unknown key; did you mean "tokens"?`},
		{oneToken("scopes: []"), "tokens[0].scopes: is empty; use discovery, read, write, admin, gateway or sign"},
		{oneToken("role: admin"), "line 2: tokens[0]: unknown key; the keys are name, sha256, scopes"},
		{oneToken("scopes: [a]"), `tokens[0].scopes[0]: is not a scope; use discovery`},
		{oneToken("scopes: [read], namespaces: [A]"), `tokens[0].namespaces[0]: is not a DNS label`},
		{oneToken("scopes: [read], labels: 'a in b'"), `tokens[0].labels: is not a label selector`},
		{oneToken(`scopes: [read], labels: "\0team=a"`), `tokens[0].labels: is not a label selector`},
		{oneToken("scopes: [read], labels: '" + strings.Repeat("a,", 32<<10) + "a'"), "labels: is longer than 64 KiB"},
		{oneToken("scopes: [read], requestsPerSecond: 0"), "tokens[0].requestsPerSecond: is out of range"},
		{oneToken("scopes: [read], requestsPerSecond: -1"), "tokens[0].requestsPerSecond: is out of range"},
		{"tokens:\n- {scopes: [read], " + hash + "}\n", `tokens[0].name: is required`},
		{"tokens:\n- {name: a, scopes: [read]}\n", "tokens[0].sha256: is not a SHA-256 of 64 hexadecimal digits"},
		{"tokens:\n- {name: a, scopes: [read], sha256: " + secret + "}\n", "tokens[0].sha256: is not a SHA-256"},
		{
			oneToken("scopes: [read]") + "- {name: crawler, scopes: [read], sha256: " + hashOf("b") + "}\n",
			`tokens[1].name: duplicates tokens[0]`,
		},
		{
			oneToken("scopes: [read]") + "- {name: b, scopes: [read], " + hash + "}\n",
			"tokens[1].sha256: duplicates tokens[0]",
		},
		{oneToken("scopes: [read]") + "---\ntokens: []\n", "more than one YAML document"},
	} {
		path := filepath.Join(t.TempDir(), "tokens.yaml")
		require.NoError(t, os.WriteFile(path, []byte(bad.text), 0o600))
		_, err := access.Open(path, nil, nil)
		require.ErrorContains(t, err, "api.tokensFile: "+path+": ", bad.text)
		require.ErrorContains(t, err, bad.want, bad.text)
		require.NotContains(t, err.Error(), secret)
		require.NotContains(t, err.Error(), hashOf(secret))
	}
	_, err := access.Open(filepath.Join(t.TempDir(), "nowhere"), nil, nil)
	require.ErrorContains(t, err, "api.tokensFile: open ")
}

func TestGrant_GatewayScopeIsSeparate(t *testing.T) {
	t.Parallel()
	for scopes, want := range map[string]struct{ may, only []access.Scope }{
		"gateway":            {[]access.Scope{"gateway"}, []access.Scope{"gateway"}},
		"gateway, discovery": {[]access.Scope{"discovery", "gateway"}, nil},
		"write":              {[]access.Scope{"discovery", "read", "write"}, []access.Scope{"write"}},
		"admin":              {append(access.Scopes(), "gateway"), []access.Scope{"admin"}},
	} {
		grant := newFixture(t, oneToken("scopes: ["+scopes+"]")).Find(secret)
		for _, s := range append(access.Scopes(), access.ScopeGateway) {
			require.Equal(t, slices.Contains(want.may, s), grant.May(s), "%s may %s", scopes, s)
			require.Equal(t, slices.Contains(want.only, s), grant.Only(s), "%s is only %s", scopes, s)
		}
	}
	require.False(t, access.Of(t.Context()).May(access.ScopeGateway))
}

func TestNamed_FollowsRemovalOfGatewayScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read, gateway]"))
	old := f.Named("crawler")
	require.Same(t, f.Find(secret), old)
	require.Nil(t, f.Named(secret))
	f.write(oneToken("scopes: [read]"))
	f.now = f.now.Add(time.Second)
	require.False(t, f.Named("crawler").May(access.ScopeGateway))
	select {
	case <-old.Over():
	default:
		t.Fatal("the old grant was not revoked")
	}
}

func TestNamed_FollowsRemovalOfSignScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [sign]"))
	require.True(t, f.Named("crawler").May(access.ScopeSign))
	f.write(oneToken("scopes: [gateway]"))
	f.now = f.now.Add(time.Second)
	require.False(t, f.Named("crawler").May(access.ScopeSign))
}

func TestFind_KnowsATokenAsSoonAsItIsWritten(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "tokens: []\n")
	require.Nil(t, f.Find(secret))
	f.write(oneToken("scopes: [read]"))
	require.NotNil(t, f.Find(secret))
}

func TestForRun_KeepsOnlyTheGatewayAndTheRestrictions(t *testing.T) {
	t.Parallel()
	ofAdmin := access.ForRun(access.Everything())
	require.True(t, ofAdmin.Only(access.ScopeSign))
	require.False(t, ofAdmin.May(access.ScopeDiscovery))
	require.True(t, access.ForRun(nil).Only(access.ScopeGateway))
	require.False(t, access.ForRun(access.Of(t.Context())).Sees("default", nil))
}
