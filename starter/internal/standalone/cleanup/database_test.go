package cleanup

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// withTemporal returns a directory with a database, and the path of a Temporal CLI whose server is a shell script.
func withTemporal(t *testing.T, server string) (state *statedir.Dir, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "temporal")
	const script = `#!/bin/sh
if [ "$1" = --version ]; then
	echo 'temporal version 1.5.1+egressfleet (Server 1.29.1, UI 2.42.1)'
	exit
fi
`
	require.NoError(t, os.WriteFile(path, []byte(script+server), 0o700))
	t.Setenv("PATH", filepath.Dir(path))
	state, err := statedir.OpenDev(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(state.Close)
	require.NoError(t, os.WriteFile(state.Path(statedir.DatabaseFile), []byte("data"), 0o600))
	return state, path
}

func TestOpenDatabase_StartsTemporalOnceMoreAfterCrash(t *testing.T) {
	state, path := withTemporal(t, `echo start >>"$0.starts"; exit 2`)
	_, stop, err := openDatabase(t.Context(), state, codec.Options{})
	stop()
	require.ErrorContains(t, err, "exited unexpectedly (exit status 2)")
	starts, err := os.ReadFile(path + ".starts")
	require.NoError(t, err)
	require.Equal(t, "start\nstart\n", string(starts))
}

func TestOpenDatabase_StopsATemporalThatNeverAnswers(t *testing.T) {
	sleep, err := exec.LookPath("sleep")
	require.NoError(t, err)
	state, path := withTemporal(t, `echo >"$0.started"; exec `+sleep+" 60")
	require.NoError(t, syscall.Mkfifo(path+".started", 0o600))
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		defer interrupt()
		_, _ = os.ReadFile(path + ".started")
	}()

	_, stop, err := openDatabase(ctx, state, codec.Options{})
	require.ErrorIs(t, err, context.Canceled)
	log := state.Path(statedir.LogDir, statedir.ServerLog)
	require.True(t, logfile.HasWriter(log))
	stop()
	require.False(t, logfile.HasWriter(log))
}

// laggingDatabase lists its one proxy only from a certain time on.
type laggingDatabase struct {
	noDatabase
	listedAt time.Time
}

func (d laggingDatabase) List(context.Context, string) ([]v1.Proxy, error) {
	if time.Now().Before(d.listedAt) {
		return nil, nil
	}
	return make([]v1.Proxy, 1), nil
}

func TestReadCurrentDatabase_WaitsForVisibilityOnlyWithACloud(t *testing.T) {
	for _, hasCloud := range []bool{false, true} {
		f := newDownFixture(t)
		if hasCloud {
			f.up(f.cloud("a").Provider("cloud"))
		}
		c, err := folderCleaner(f.state, downOptions(), io.Discard)
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			database := laggingDatabase{listedAt: time.Now().Add(time.Second)}
			require.NoError(t, c.readCurrentDatabase(t.Context(), database))
			require.Equal(t, hasCloud, len(c.proxies) == 1)
		})
	}
}
