package secrets_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var ref = v1.SecretRef{Name: "proxy", Key: "login"}

func TestStore_LoginSplitsAtFirstColon(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{"u:p": "p", "u:p\r\n": "p", "u::a:b \n": ":a:b ", "u:": ""} {
		store := secrets.Store{Getenv: func(string) string { return content }}
		user, password, err := store.Login(ref)
		require.NoError(t, err)
		require.Equal(t, []string{"u", want}, []string{user, password})
	}
}

func TestStore_LoginDigestIsStableAndSalted(t *testing.T) {
	t.Parallel()
	var content string
	store := secrets.Store{Getenv: func(string) string { return content }}
	digest := func(installation string, ref v1.SecretRef, text string) string {
		content = text
		_, digest, err := store.InstanceLogin(installation, ref)
		require.NoError(t, err)
		return digest
	}
	const stored = "643b131f8f7fbf27"
	require.Equal(t, stored, digest("a", ref, "u:p"), "another digest would replace every instance with a login")
	require.NotEqual(t, stored, digest("a", ref, "u:q"))
	require.NotEqual(t, stored, digest("a", ref, "v:p"))
	require.NotEqual(t, stored, digest("b", ref, "u:p"))
	require.NotEqual(t, stored, digest("a", v1.SecretRef{Namespace: "shop", Name: ref.Name, Key: ref.Key}, "u:p"))
	require.Equal(t, stored, digest("a", ref, "u:p\n"))
}

func TestStore_InstanceLoginEnforcesLimits(t *testing.T) {
	t.Parallel()
	user, password := strings.Repeat("u", 255), strings.Repeat("plum", 18)
	content := user + ":" + password
	store := secrets.Store{Getenv: func(string) string { return content }}
	_, _, err := store.InstanceLogin("a", ref)
	require.NoError(t, err)
	for _, content = range []string{"u:x" + password, user + "u:plum", "#u:plum", " u:plum", "\tu:plum"} {
		_, digest, err := store.InstanceLogin("a", ref)
		require.ErrorContains(t, err, "use 1 to", content)
		require.NotContains(t, err.Error(), "plum")
		require.Empty(t, digest)
		_, _, err = store.Login(ref)
		require.NoError(t, err, "proxyAuthRef has no such limits")
	}
}

func TestLogin_DecodesTheFileWithoutChangingThePassword(t *testing.T) {
	t.Parallel()
	login := func(file string) (user, password string, err error) {
		return (&secrets.Store{Getenv: func(string) string { return file }}).Login(ref)
	}
	for file, want := range map[string]string{
		"\ufeffu:plüm\r\n":           "u:plüm",
		"\xff\xfeu\x00:\x00\xfc\x00": "u:ü",
		"u:pl\xfcm":                  "u:pl\xfcm",
	} {
		user, password, err := login(file)
		require.NoError(t, err)
		require.Equal(t, want, user+":"+password)
	}

	_, _, err := login("\xff\xfeu\x00:\x00p\x00\n")
	require.ErrorContains(t, err, "not valid UTF-16")
}
