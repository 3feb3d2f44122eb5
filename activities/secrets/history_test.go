package secrets_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/secrets"
)

func TestLoginOf_FindsAnEarlierLoginAfterARestart(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	process := func(content string) *secrets.Store {
		return &secrets.Store{Getenv: func(string) string { return content }, HistoryDir: secrets.HistoryIn(state)}
	}
	_, digest, err := process("u:old").InstanceLogin("a", ref)
	require.NoError(t, err)
	info, err := os.Stat(filepath.Join(secrets.HistoryIn(state), digest))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	for _, edited := range []string{"u:old", "u:new", "broken"} {
		login, known, err := process(edited).LoginOf("a", ref, digest)
		require.NoError(t, err)
		require.True(t, known)
		require.Equal(t, "old", login.Password)
	}

	require.NoError(t, os.WriteFile(filepath.Join(state, "other"), []byte("not:ours"), 0o600))
	for _, unknown := range []string{"0011223344556677", "../other", ""} {
		login, known, err := process("u:new").LoginOf("a", ref, unknown)
		require.NoError(t, err)
		require.False(t, known)
		require.Equal(t, "new", login.Password)
	}
	require.Empty(t, secrets.HistoryIn(""))
}

func TestLoginOf_KeepsAByteOrderMarkThatAnInstanceWasCreatedWith(t *testing.T) {
	t.Parallel()
	store := &secrets.Store{Getenv: func(string) string { return "u:p" }, HistoryDir: t.TempDir()}
	_, current, err := store.InstanceLogin("a", ref)
	require.NoError(t, err)
	earlier := strings.Repeat("0", len(current))
	require.NoError(t, os.WriteFile(filepath.Join(store.HistoryDir, earlier), []byte("\ufeffu:p"), 0o600))

	login, known, err := store.LoginOf("a", ref, earlier)
	require.NoError(t, err)
	require.True(t, known)
	require.Equal(t, "\ufeffu", login.User)
}
