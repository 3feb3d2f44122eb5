package v1_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	userData = "#cloud-config\npassword: hunter2\n"
	// userDataDigest was computed with sha256sum.
	userDataDigest = "fd2dccab4801c86a3fd9bfaf7d937827680adbfbd4d899f7b7f53cb98592cd18"
)

func TestCloudInit_EncodingsAreEquivalent(t *testing.T) {
	t.Parallel()
	text := v1.CloudInit{Inline: userData}
	raw := v1.CloudInit{InlineBase64: base64.StdEncoding.EncodeToString([]byte(userData))}
	require.Equal(t, userData, string(text.Bytes()))
	require.Equal(t, userData, string(raw.Bytes()))
	require.Equal(t, text.Redacted(), raw.Redacted())
	require.Empty(t, v1.CloudInit{SecretRef: &v1.SecretRef{Name: "a", Key: "b"}}.Bytes())
}

func TestRedacted_ShowsDigestAndSize(t *testing.T) {
	t.Parallel()
	require.Equal(t, userDataDigest, v1.Digest([]byte(userData)))
	spec := v1.ProxySpec{Provider: "local", Port: 3128, CloudInit: v1.CloudInit{Inline: userData}}
	redacted := spec.Redacted()
	require.Equal(t, fmt.Sprintf("redacted:sha256:%s:%d", userDataDigest, len(userData)), redacted.CloudInit.Inline)
	require.True(t, redacted.CloudInit.IsRedacted())
	require.Equal(t, redacted, redacted.Redacted(), "Redacted is idempotent")
	require.Equal(t, userData, spec.CloudInit.Inline, "the receiver is unchanged")
}

func TestRedacted_KeepsReference(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]v1.CloudInit{
		"nothing":     {},
		"a reference": {SecretRef: &v1.SecretRef{Name: "a", Key: "b"}},
	} {
		require.Equal(t, c, c.Redacted(), name)
		require.False(t, c.IsRedacted(), name)
	}
}

func TestRestored_ResolvesPlaceholder(t *testing.T) {
	t.Parallel()
	for name, stored := range map[string]v1.CloudInit{
		"text":   {Inline: userData},
		"base64": {InlineBase64: base64.StdEncoding.EncodeToString([]byte(userData))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := v1.ProxySpec{Provider: "local", Port: 3128, CloudInit: stored}
			written := old.Redacted()
			written.Port = 3129
			got, err := written.Restored(old)
			require.NoError(t, err)
			require.Equal(t, v1.ProxySpec{Provider: "local", Port: 3129, CloudInit: stored}, got)
		})
	}
}

func TestRestored_RejectsOtherPlaceholder(t *testing.T) {
	t.Parallel()
	other := v1.ProxySpec{CloudInit: v1.CloudInit{Inline: "other"}}.Redacted()
	_, err := other.Restored(v1.ProxySpec{CloudInit: v1.CloudInit{Inline: userData}})
	requireFieldError(t, err, "spec.cloudInit.inline", other.CloudInit.Inline)
	require.NotContains(t, err.Error(), "hunter2")

	_, err = other.Restored(v1.ProxySpec{})
	requireFieldError(t, err, "spec.cloudInit.inline", other.CloudInit.Inline)
}

func TestRestored_KeepsNewContent(t *testing.T) {
	t.Parallel()
	fresh := v1.ProxySpec{CloudInit: v1.CloudInit{Inline: "new"}}
	got, err := fresh.Restored(v1.ProxySpec{CloudInit: v1.CloudInit{Inline: userData}})
	require.NoError(t, err)
	require.Equal(t, fresh, got)
}

func TestCloudInit_StandsFor(t *testing.T) {
	t.Parallel()
	redacted := v1.CloudInit{Inline: "password: hunter2"}.Redacted()
	digest, ok := redacted.StandsFor()
	require.True(t, ok)
	require.Equal(t, v1.Digest([]byte("password: hunter2")), digest)
	for name, c := range map[string]v1.CloudInit{
		"nothing":           {},
		"content":           {Inline: "password: hunter2"},
		"a reference":       {SecretRef: &v1.SecretRef{Name: "a", Key: "b"}},
		"no size":           {Inline: "redacted:sha256:" + digest},
		"zero size":         {Inline: "redacted:sha256:" + digest + ":0"},
		"no digest":         {Inline: "redacted:sha256:abc:17"},
		"trailing text":     {Inline: redacted.Inline + "\nrun: x"},
		"with inlineBase64": {Inline: redacted.Inline, InlineBase64: "eA=="},
		"with secretRef":    {Inline: redacted.Inline, SecretRef: &v1.SecretRef{Name: "a", Key: "b"}},
		"upper-case digest": {Inline: "redacted:sha256:" + strings.ToUpper(digest) + ":17"},
	} {
		_, ok := c.StandsFor()
		require.False(t, ok, name)
	}
}
