package runner

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// terminate sends SIGTERM to a witness, and waits for its death.
func terminate(t *testing.T, w *witness) {
	t.Helper()
	require.NoError(t, w.shell.Signal(syscall.SIGTERM))
	<-w.terminated
}

// terminateNow is terminate, but keeps the death recent however slow the test is.
func terminateNow(t *testing.T, w *witness) {
	t.Helper()
	terminate(t, w)
	w.terminatedAt = time.Now().Add(time.Hour)
}

func TestWitnesses_TellWhomASIGTERMHasReached(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		send func(*testing.T, witnesses)
		want reach
	}{
		"none":      {func(*testing.T, witnesses) {}, reachedRun},
		"the group": {func(t *testing.T, w witnesses) { terminateNow(t, w.inGroup) }, reachedGroup},
		"all":       {func(t *testing.T, w witnesses) { terminateNow(t, w.apart) }, reachedAll},
		"one long ago": {func(t *testing.T, w witnesses) {
			terminate(t, w.apart)
			w.apart.terminatedAt = time.Now().Add(-time.Minute)
		}, reachedRun},
		"another signal": {func(t *testing.T, w witnesses) { require.NoError(t, w.apart.shell.Kill()) }, reachedRun},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startWitnesses()
			defer w.dismiss()
			row.send(t, w)
			require.Equal(t, row.want, w.reachOfSIGTERM())
		})
	}
}

func TestWait_PassesNoSIGTERMOnThatAllHaveGotButKillsInTime(t *testing.T) {
	t.Parallel()
	s := startScript(t, "exec sh crawler.sh")
	terminateNow(t, s.witnesses.apart)
	s.signals <- syscall.SIGTERM
	s.waitWithin(limits{grace: time.Second, afterKill: time.Hour})
	end := <-s.ended
	require.Equal(t, "started\n", s.read("notes"))
	require.Equal(t, exitSignalBase+int(syscall.SIGKILL), *end.commandCode)
	require.Equal(t, "SIGTERM", end.cutShortBy())
	require.Len(t, s.windDowns, 1)
	require.True(t, s.windDowns[0].EndsInKill)
}

func TestWait_PassesALaterSIGTERMOn(t *testing.T) {
	t.Parallel()
	s := startScript(t, "exec sh crawler.sh")
	terminateNow(t, s.witnesses.apart)
	require.Equal(t, reachedAll, s.reachOf(syscall.SIGTERM))
	s.judgedAt = time.Now().Add(-time.Minute)
	s.waitWithin(limits{})
	s.signals <- syscall.SIGTERM
	s.await("notes", "signal")
	s.letFinish()
	require.Zero(t, *(<-s.ended).commandCode)
}
