package standalone

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	harness "github.com/egressfleet/egressfleet/testsuite/harness/program"
)

func TestWatchDisk_ReportsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := &runner{out: &out, state: statedir.At("/crawl/state")}
		const timeline = "..FF.F..F........F" // F is a check that finds the disk full
		checks := 0
		stop := r.watchDisk(t.Context(), func(dir string) error {
			if checks++; timeline[checks-1] == 'F' {
				return &disk.FullError{Dir: dir, Left: "0 KiB free"}
			}
			return nil
		})
		<-time.After(time.Duration(len(timeline))*diskInterval + diskInterval/2)
		stop()
		full := "the disk that holds /crawl/state is full (0 KiB free); " + FullDiskAdvice + "\n"
		require.Equal(t, full+"the disk that holds /crawl/state has space again\n"+full, out.String())
	})
}

func TestStartServer_RemovesOnlyADatabaseThatItLeftUnfinished(t *testing.T) {
	for _, existed := range []bool{false, true} {
		state := statedir.At(t.TempDir())
		if existed {
			require.NoError(t, os.WriteFile(state.Path(statedir.DatabaseFile), []byte("proxies"), statedir.FileMode))
		}
		ctx, abort := context.WithCancelCause(t.Context())
		r := &runner{out: io.Discard, state: state, abort: abort, keys: new(codec.Ring)}
		require.NoError(t, pickFreePort(ctx, &r.settings.temporal))
		r.settings.programs.temporal = filepath.Join(t.TempDir(), "temporal")
		script := "#!/bin/sh\ntouch '" + state.Path(statedir.DatabaseFile) + "'\nexit 1\n"
		require.NoError(t, harness.WriteExecutable(r.settings.programs.temporal, script))
		require.ErrorContains(t, r.startServer(ctx), "exited unexpectedly")
		require.Equal(t, existed, state.Has(statedir.DatabaseFile))
	}
}
