package runner

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestHaveOthersEnded_WaitsForTheHostAndForEachRun(t *testing.T) {
	t.Chdir(t.TempDir())
	open := func() *locks {
		l, err := openLocks(statedir.At(folder.StateDir))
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

	withdraw, err := folder.Running{}.Publish()
	require.NoError(t, err)
	require.True(t, first.haveOthersEnded(), "another process has taken over the fleet")
	withdraw()

	require.NoError(t, second.lockDoor(t.Context(), func() {}))
	second.dropLease()
	require.False(t, first.haveOthersEnded(), "the second run is deleting")
	second.unlockDoor()
	require.True(t, first.haveOthersEnded())
}

func TestOutlastHost_WaitsUntilCtrlCOnlyIfOthersUseItsHost(t *testing.T) {
	t.Parallel()
	host := make(chan struct{})
	shared := membership{hasJoined: true, hostExited: host, hasLeftOthers: true}
	for name, row := range map[string]struct {
		fleet   membership
		endedBy syscall.Signal
		notices int // one at the start of the wait, and one for the SIGTERM
	}{
		"shared":             {fleet: shared, notices: 2},
		"ended by SIGTERM":   {fleet: shared, endedBy: syscall.SIGTERM, notices: 2},
		"ended by Ctrl-C":    {fleet: shared, endedBy: syscall.SIGINT},
		"alone":              {fleet: membership{hostExited: host}},
		"another run's host": {fleet: membership{hasLeftOthers: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			row.fleet.out = &out
			r := &run{fleet: &row.fleet, signals: make(chan os.Signal, 2), ending: ending{signal: row.endedBy}}
			r.signals <- syscall.SIGTERM
			r.signals <- os.Interrupt

			require.NoError(t, r.outlastHost(t.Context()), name)
			require.Equal(t, row.notices, strings.Count(out.String(), "waiting for the other runs"), name)
		})
	}
}
