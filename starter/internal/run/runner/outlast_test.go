package runner

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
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

	withdraw, err := fleetdir.Running{}.Publish()
	require.NoError(t, err)
	require.True(t, first.haveOthersEnded(), "another process has taken over the fleet")
	withdraw()

	require.NoError(t, second.lockDoor(t.Context(), func() {}))
	second.dropLease()
	require.False(t, first.haveOthersEnded(), "the second run is deleting")
	second.unlockDoor()
	require.True(t, first.haveOthersEnded())
}

func TestOutlastHost_ReturnsAtOnceUnlessOthersUseItsHost(t *testing.T) {
	t.Parallel()
	host := make(chan struct{})
	shared := &membership{hasJoined: true, hostExited: host, hasLeftOthers: true}
	require.True(t, shared.mustOutlastHost())
	for name, row := range map[string]struct {
		fleet   *membership
		outcome outcome
	}{
		"no fleet":                 {},
		"alone":                    {fleet: &membership{hostExited: host}},
		"another run's host":       {fleet: &membership{hasLeftOthers: true}},
		"ended by Ctrl-C":          {shared, outcome{ending: ending{signal: syscall.SIGINT}}},
		"interrupted at its start": {shared, outcome{runErr: interruptedError{syscall.SIGINT}}},
	} {
		r := &run{fleet: row.fleet}
		require.NoError(t, r.outlastHost(t.Context(), row.outcome), name)
	}
	require.False(t, outcome{ending: ending{signal: syscall.SIGTERM}}.hasGotCtrlC())
}

func never() bool { return false }

func TestOthersWait_OutlastsSIGTERMAndTellsTheOwnerUntilCtrlC(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		var told []time.Duration
		signals := make(chan os.Signal, 1)
		signals <- syscall.SIGTERM
		time.AfterFunc(31*time.Hour, func() { signals <- os.Interrupt })
		w := othersWait{
			haveEnded: never, areBlocked: never, signals: signals, out: &out,
			tellOwner: func(waited time.Duration) { told = append(told, waited) },
		}
		require.False(t, w.wait())
		require.Equal(t, []time.Duration{6 * time.Hour, 30 * time.Hour}, told)
		require.Equal(t, waitingForOthers+"\n", out.String())
	})
}

func TestOthersWait_EndsWithTheOthersOrIfTheyWaitForIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		inAMinute := func() func() bool {
			start := time.Now()
			return func() bool { return time.Since(start) >= time.Minute }
		}
		require.True(t, othersWait{haveEnded: inAMinute(), areBlocked: never}.wait())
		require.False(t, othersWait{haveEnded: never, areBlocked: inAMinute(), out: io.Discard}.wait())
	})
}
