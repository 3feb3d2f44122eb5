package config

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

func TestKeyFile_LogsRepeatedErrorOnce(t *testing.T) {
	t.Parallel()
	var log output.Log
	k := &keyFile{
		path: filepath.Join(t.TempDir(), "key"), key: "first", log: slog.New(slog.NewTextHandler(&log, nil)),
	}
	reloadAndCountErrors := func() int {
		k.readAt = time.Time{}
		key, err := k.current(t.Context())
		require.NoError(t, err)
		require.Equal(t, "first", key)
		return strings.Count(log.String(), "level=ERROR")
	}
	require.Equal(t, 1, reloadAndCountErrors())
	require.Equal(t, 1, reloadAndCountErrors())
	require.NoError(t, os.WriteFile(k.path, nil, 0o600))
	require.Equal(t, 2, reloadAndCountErrors(), "a different error is logged")
	require.NoError(t, os.WriteFile(k.path, []byte("first"), 0o600))
	require.Equal(t, 2, reloadAndCountErrors())
	require.NoError(t, os.Remove(k.path))
	require.Equal(t, 3, reloadAndCountErrors(), "an error is logged again after recovery")
}
