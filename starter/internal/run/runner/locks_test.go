package runner

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This test is not parallel. A child that another test forks shares the open files until its exec, and a lock would
// then outlast the close of its file.
func TestLocks_CountRunsAndLetOnePassTheDoor(t *testing.T) {
	state := statedir.At(t.TempDir())
	open := func() *locks {
		l, err := openLocks(state)
		require.NoError(t, err)
		t.Cleanup(l.close)
		return l
	}
	first, second, host := open(), open(), open()

	require.NoError(t, first.lockDoor(t.Context(), func() {}))
	require.False(t, host.lockIfAbandoned(), "a run is joining")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, second.lockDoor(ended, func() {}), context.Canceled)
	isAlone, err := first.takeLease()
	require.NoError(t, err)
	require.True(t, isAlone)
	first.unlockDoor()
	require.False(t, host.lockIfAbandoned())

	require.NoError(t, second.lockDoor(ended, func() {}), "the host has kept the door")
	isAlone, err = second.takeLease()
	require.NoError(t, err)
	require.False(t, isAlone)
	second.unlockDoor()
	require.False(t, first.dropLease())

	second.close() // as by a kill
	require.True(t, host.lockIfAbandoned())
	require.Error(t, first.lockDoor(ended, func() {}), "the host is cleaning up")
}

func TestLocks_TellAKilledCleanupFromAFinishedOne(t *testing.T) {
	t.Parallel()
	for _, isKilled := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			state := statedir.At(t.TempDir())
			host, err := openLocks(state)
			require.NoError(t, err)
			defer host.close()
			run, err := openLocks(state)
			require.NoError(t, err)
			require.NoError(t, run.lockDoor(t.Context(), func() {}))
			run.beginCleanup()
			time.AfterFunc(time.Second, func() {
				if !isKilled {
					run.endCleanup()
				}
				run.close()
			})
			require.Equal(t, isKilled, host.lockIfCleanupIsKilled())
		})
	}
}
