package access_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

const otherSecret = "t0ken-of-another"

func twoTokens(fields string) string {
	return oneToken(fields) + "- {name: other, sha256: " + hashOf(otherSecret) + ", scopes: [admin]}\n"
}

func TestSession_ValidOnEveryReplica(t *testing.T) {
	t.Parallel()
	f, replica := newFixture(t, twoTokens("scopes: [read]")), newFixture(t, twoTokens("scopes: [write]"))
	until := f.now.Add(time.Hour)
	session := access.Session{Token: secret, Until: until.UTC(), ID: "a", Installation: "prod", User: 1000}
	sealed := f.Seal(session)
	require.NotContains(t, sealed, secret)
	require.NotEqual(t, sealed, f.Seal(session), "each has a nonce of its own")
	grant, resumed := replica.Resume(sealed, f.now)
	require.NotNil(t, grant)
	require.Equal(t, "crawler", grant.Name)
	require.True(t, grant.May(access.ScopeWrite), "the token's current permissions apply")
	require.Equal(t, session, resumed)
	require.Empty(t, f.Seal(access.Session{Token: "nonsense", Until: until}), "unknown token")
	require.Empty(t, f.Seal(access.Session{Token: "", Until: until}))
}

func TestResume_RejectsInvalidSession(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTokens("scopes: [read]"))
	until := f.now.Add(time.Hour)
	good := f.Seal(access.Session{Token: secret, Until: until})
	another := f.Seal(access.Session{Token: otherSecret, Until: until})
	parts := strings.Split(good, ".")
	with := func(i int, value string) string {
		changed := append([]string{}, parts...)
		changed[i] = value
		return strings.Join(changed, ".")
	}
	require.Len(t, parts, 3)
	flipped := []byte(parts[2])
	flipped[0] ^= 1
	for name, session := range map[string]string{
		"nothing":              "",
		"dots":                 "...",
		"the token":            secret,
		"its hash":             hashOf(secret),
		"another version":      with(0, "v1"),
		"another name":         with(1, "other"),
		"unknown name":         with(1, "nobody"),
		"no ciphertext":        with(2, ""),
		"flipped bit":          with(2, string(flipped)),
		"truncated ciphertext": with(2, parts[2][:len(parts[2])/2]),
		"extended ciphertext":  with(2, parts[2]+"AAAA"),
		"swapped ciphertext":   with(2, strings.Split(another, ".")[2]),
		"extra part":           good + ".",
		"forged from a guess":  f.Forge("crawler", "a guess", until),
		"forged from the hash": f.Forge("crawler", hashOf(secret), until),
	} {
		grant, _ := f.Resume(session, f.now)
		require.Nil(t, grant, name)
	}
	grant, _ := f.Resume(f.Forge("crawler", secret, until), f.now)
	require.NotNil(t, grant, "Forge works with the real token")
	grant, _ = f.Resume(good, until.Add(-time.Second))
	require.NotNil(t, grant)
	grant, _ = f.Resume(good, until)
	require.Nil(t, grant, "expired")
}

func TestSession_EndsWithToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTokens("scopes: [read]"))
	session := f.Seal(access.Session{Token: secret, Until: f.now.Add(time.Hour)})
	f.write(twoTokens("scopes: [read], namespaces: [a]"))
	f.now = f.now.Add(time.Second)
	grant, _ := f.Resume(session, f.now)
	require.NotNil(t, grant, "editing the token keeps its sessions")
	require.False(t, grant.Enters("b"))
	for name, text := range map[string]string{
		"removed":  strings.Replace(twoTokens("scopes: [read]"), "crawler", "another", 1),
		"replaced": strings.Replace(twoTokens("scopes: [read]"), hashOf(secret), hashOf("rotated"), 1),
	} {
		f.write(text)
		f.now = f.now.Add(time.Second)
		grant, _ := f.Resume(session, f.now)
		require.Nil(t, grant, name)
	}
	require.NotContains(t, filepath.Base(f.path)+f.log.String(), secret)
}

func TestGrant_RevokedWhenEntryChanges(t *testing.T) {
	t.Parallel()
	const base = "scopes: [read], namespaces: [a], labels: team=x, requestsPerSecond: 1"
	const sameRate = "requestsPerSecond: 1.0"
	admin := "tokens:\n" + strings.TrimPrefix(twoTokens(base), oneToken(base))
	for name, c := range map[string]struct {
		text             string
		revoked, removed bool
	}{
		"reformatted":         {twoTokens("labels: team=x, namespaces: [a], scopes: [read], " + sameRate), false, false},
		"reordered":           {strings.Replace(oneToken(base), "tokens:\n", admin, 1), false, false},
		"other token removed": {oneToken(base), false, false},
		"removed":             {strings.Replace(twoTokens(base), hashOf(secret), hashOf("x"), 1), true, true},
		"less":                {twoTokens(strings.Replace(base, "read", "discovery", 1)), true, false},
		"more":                {twoTokens(strings.Replace(base, "read", "write", 1)), true, false},
		"another namespace":   {twoTokens(strings.Replace(base, "[a]", "[b]", 1)), true, false},
		"every namespace":     {twoTokens(strings.Replace(base, "namespaces: [a], ", "", 1)), true, false},
		"other labels":        {twoTokens(strings.Replace(base, "team=x", "team=y", 1)), true, false},
		"another rate":        {twoTokens(strings.Replace(base, "Second: 1", "Second: 2", 1)), true, false},
		"another name":        {strings.Replace(twoTokens(base), "crawler", "spider", 1), true, false},
		"invalid file":        {"tokens: [\n", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, twoTokens(base))
			grant, neighbour := f.Find(secret), f.Find(otherSecret)
			require.False(t, grant.Removed())
			require.Zero(t, grant.Take(f.now))
			f.write(c.text)
			f.Look()
			require.False(t, isRevoked(grant), "no reload is due yet")
			f.now = f.now.Add(time.Second)
			f.Look()
			require.Equal(t, c.revoked, isRevoked(grant))
			require.Equal(t, c.removed, grant.Removed())
			require.Equal(t, name == "other token removed", isRevoked(neighbour))
			if !c.revoked {
				require.Same(t, grant, f.Find(secret), "the rate limiter is preserved")
			}
		})
	}
	require.Nil(t, access.Everything().Over())
	require.False(t, access.Everything().Removed())
	require.False(t, access.Of(t.Context()).Removed())
}

func isRevoked(g *access.Grant) bool {
	select {
	case <-g.Over():
		return true
	default:
		return false
	}
}
