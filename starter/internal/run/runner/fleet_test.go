package runner

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestMembership_GivesUpOnARunThatKeepsTheDoor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		state := statedir.At(t.TempDir())
		open := func() *locks {
			l, err := openLocks(state)
			require.NoError(t, err)
			t.Cleanup(l.close)
			return l
		}
		require.NoError(t, open().lockDoor(t.Context(), func() {}))
		m := &membership{state: state, locks: open(), out: io.Discard}

		starting, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, m.join(starting), context.DeadlineExceeded)
		m.hasJoined = true
		require.ErrorIs(t, m.leave(t.Context()), errDoorKept)
	})
}

func TestStopHost_KillsOneThatDoesNotStop(t *testing.T) {
	t.Parallel()
	_, stop := catchSignals() // as a run does; otherwise the script could inherit that SIGINT is ignored
	defer stop()
	for script, row := range map[string]struct {
		timeout time.Duration
		want    string
	}{
		"echo; exec sleep 1000":              {time.Hour, "signal: interrupt"},
		"trap '' INT; echo; exec sleep 1000": {time.Millisecond, "signal: killed"},
	} {
		host := exec.Command("sh", "-c", script)
		out, err := host.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, host.Start())
		_, err = bufio.NewReader(out).ReadString('\n')
		require.NoError(t, err)
		exited := make(chan struct{})
		go func() {
			defer close(exited)
			_ = host.Wait()
		}()

		stopHost(host.Process, exited, row.timeout)
		require.Equal(t, row.want, host.ProcessState.String())
	}
}
