package runner

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestHaveOthersEnded_WaitsForTheHostAndForEachRun(t *testing.T) {
	t.Chdir(t.TempDir())
	open := func() *locks {
		l, err := openLocks(statedir.At("state"))
		require.NoError(t, err)
		t.Cleanup(l.close)
		return l
	}
	hostExited := make(chan struct{})
	first := &membership{locks: open(), hostExited: hostExited}
	require.False(t, first.haveOthersEnded(), "the host is running")

	second := open()
	_, err := second.takeLease()
	require.NoError(t, err)
	close(hostExited)
	require.False(t, first.haveOthersEnded(), "the second run is ending its command")

	require.NoError(t, second.lockDoor(t.Context(), func() {}))
	second.dropLease()
	require.False(t, first.haveOthersEnded(), "the second run is deleting")
	second.unlockDoor()
	require.True(t, first.haveOthersEnded())
}
