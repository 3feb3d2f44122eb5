package access_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/access"
)

const otherSecret = "t0ken-of-another"

func twoTokens(fields string) string {
	return oneToken(fields) + "- {name: other, sha256: " + hashOf(otherSecret) + ", scopes: [admin]}\n"
}

func TestSession_ValidOnEveryReplica(t *testing.T) {
	t.Parallel()
	f, replica := newFixture(t, twoTokens("scopes: [read]")), newFixture(t, twoTokens("scopes: [write]"))
	until := f.now.Add(time.Hour)
	session := f.Session(secret, until)
	require.NotContains(t, session, secret)
	require.NotEqual(t, session, f.Session(secret, until), "each session is unique")
	grant, expiry := replica.Resume(session, f.now)
	require.NotNil(t, grant)
	require.Equal(t, "crawler", grant.Name)
	require.True(t, grant.May(access.ScopeWrite), "the token's current permissions apply")
	require.True(t, expiry.Equal(until))
	require.Empty(t, f.Session("nonsense", until), "unknown token")
	require.Empty(t, f.Session("", until))
}

func TestResume_RejectsInvalidSession(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoTokens("scopes: [read]"))
	until := f.now.Add(time.Hour)
	good := f.Session(secret, until)
	parts := strings.Split(good, ".")
	with := func(i int, value string) string {
		changed := append([]string{}, parts...)
		changed[i] = value
		return strings.Join(changed, ".")
	}
	require.Len(t, parts, 4)
	flipped := []byte(parts[3])
	flipped[0] ^= 1
	for name, session := range map[string]string{
		"nothing":              "",
		"dots":                 "...",
		"the token":            secret,
		"its hash":             hashOf(secret),
		"another version":      with(0, "v2"),
		"another name":         with(1, "other"),
		"unknown name":         with(1, "nobody"),
		"extended expiry":      with(2, "9999999999"),
		"malformed expiry":     with(2, "soon"),
		"no ciphertext":        with(3, ""),
		"flipped bit":          with(3, string(flipped)),
		"truncated ciphertext": with(3, parts[3][:len(parts[3])/2]),
		"extended ciphertext":  with(3, parts[3]+"AAAA"),
		"swapped ciphertext":   with(3, strings.Split(f.Session(otherSecret, until), ".")[3]),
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
	session := f.Session(secret, f.now.Add(time.Hour))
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
