package cleanup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestOpenDatabase_StartsTemporalOnceMoreAfterCrash(t *testing.T) {
	bin := t.TempDir()
	const script = `#!/bin/sh
if [ "$1" = --version ]; then
	echo 'temporal version 1.5.1 (Server 1.29.1, UI 2.42.1)'
	exit
fi
echo start >>"$0.starts"
exit 2
`
	require.NoError(t, os.WriteFile(filepath.Join(bin, "temporal"), []byte(script), 0o700))
	t.Setenv("PATH", bin)
	state, err := statedir.OpenDev(t.TempDir())
	require.NoError(t, err)
	defer state.Close()
	require.NoError(t, os.WriteFile(state.Path(statedir.DatabaseFile), []byte("data"), 0o600))

	_, stop, err := openDatabase(t.Context(), state, codec.Options{})
	stop()
	require.ErrorContains(t, err, "exited unexpectedly (exit status 2)")
	starts, err := os.ReadFile(filepath.Join(bin, "temporal.starts"))
	require.NoError(t, err)
	require.Equal(t, "start\nstart\n", string(starts))
}
