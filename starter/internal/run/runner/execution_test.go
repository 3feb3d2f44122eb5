package runner

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// crawler notes each signal, and finishes once the test lets it. Its own children may die of a signal.
const crawler = `
trap 'echo signal >>notes' TERM HUP
echo started >>notes
until test -e finish; do sleep 0.05; done
echo finished >>notes
`

// scripted is the execution of a script that can call crawler.sh.
type scripted struct {
	t       *testing.T
	dir     string
	signals chan os.Signal
	stops   chan stopReason
	ended   chan ending
	*execution

	windDowns []runlink.WindDown // complete once the execution has ended
}

func startScript(t *testing.T, script string) *scripted {
	t.Helper()
	s := &scripted{
		t: t, dir: t.TempDir(), signals: make(chan os.Signal, 1), stops: make(chan stopReason), ended: make(chan ending, 1),
	}
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "crawler.sh"), []byte(crawler), 0o600))
	out, err := os.Create(filepath.Join(s.dir, "out"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = out.Close() })
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = s.dir
	variable := "RUN=" + s.dir
	cmd.Env = append(os.Environ(), variable)
	s.execution, err = start(cmd, variable, out)
	require.NoError(t, err)
	t.Cleanup(s.kill)
	t.Cleanup(func() { signal.Stop(s.signals) })
	s.await("notes", "started")
	return s
}

func (s *scripted) waitWithin(l limits) {
	windDown := func(w runlink.WindDown) { s.windDowns = append(s.windDowns, w) }
	go func() { s.ended <- s.wait(s.signals, s.stops, l, windDown) }()
}

func (s *scripted) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, file))
	return string(text)
}

func (s *scripted) await(file, text string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return strings.Contains(s.read(file), text) }, time.Minute, 10*time.Millisecond)
}

func (s *scripted) letFinish() {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "finish"), nil, 0o600))
}

func TestWait_GivesTheCrawlerInAScriptOneSignalAndLetsItFinish(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		script string
		signal syscall.Signal
	}{
		"in the foreground":     {"sh crawler.sh; true", syscall.SIGTERM},
		"two scripts deep":      {"sh -c 'sh crawler.sh; true'; true", syscall.SIGHUP},
		"without the variables": {`env -i PATH="$PATH" sh crawler.sh; true`, syscall.SIGTERM},
		"orphaned before":       {"(sh crawler.sh &); sleep 1000", syscall.SIGTERM},
		"ignoring SIGINT":       {"sh crawler.sh & wait", syscall.SIGINT},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startScript(t, row.script)
			// A terminal's SIGINT is not passed on; the suite "run" has that case.
			isFromTerminal := row.signal == syscall.SIGINT && !s.hasOwnGroup
			if isFromTerminal || signal.Ignored(row.signal) { // as under nohup, where a script cannot trap it
				row.signal = syscall.SIGTERM
			}
			s.waitWithin(limits{grace: time.Hour})
			s.signals <- row.signal
			s.await("out", "waiting for ")
			s.await("notes", "signal")
			s.stops <- fleetLost // must not ask a second time
			s.letFinish()
			end := <-s.ended
			require.Equal(t, "started\nsignal\nfinished\n", s.read("notes"))
			require.Equal(t, row.signal, end.signal)
			require.Len(t, s.windDowns, 2)
			require.False(t, s.windDowns[0].EndsInKill)
			require.True(t, s.windDowns[1].EndsInKill)
			require.Equal(t, exitSignalBase+int(row.signal), *end.commandCode)
		})
	}
}

func TestWait_EndsAHangingCommandGentlyAndThenKillsAllOfIt(t *testing.T) {
	t.Parallel()
	t.Run("gently", func(t *testing.T) {
		t.Parallel()
		s := startScript(t, "exec sh crawler.sh")
		require.NoError(t, s.cmd.Process.Signal(syscall.SIGSTOP))
		s.waitWithin(limits{timeout: time.Millisecond, grace: time.Hour})
		s.await("notes", "signal")
		s.letFinish()
		end := <-s.ended
		require.Equal(t, "started\nsignal\nfinished\n", s.read("notes"))
		require.Equal(t, runsummary.TimedOut, end.cutShortBy())
		require.Zero(t, *end.commandCode)
	})
	for _, script := range []string{"exec sh crawler.sh", "(trap '' TERM; sh crawler.sh); true"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := startScript(t, script)
			s.waitWithin(limits{timeout: time.Millisecond, grace: time.Second, afterKill: time.Hour})
			require.Equal(t, timedOut, (<-s.ended).stoppedBy)
			require.Contains(t, s.read("out"), "killing the command")
			require.Empty(t, s.family.Members())
		})
	}
}

func TestWait_EndsACommandInTheSameWayForEachReason(t *testing.T) {
	t.Parallel()
	for reason, notice := range stopNotices {
		t.Run(string(reason), func(t *testing.T) {
			t.Parallel()
			s := startScript(t, "exec sh crawler.sh")
			require.NoError(t, s.cmd.Process.Signal(syscall.SIGSTOP))
			s.waitWithin(limits{grace: time.Hour})
			s.stops <- reason
			s.await("notes", "signal")
			s.stops <- timedOut // only the first counts
			s.letFinish()
			require.Equal(t, string(reason), (<-s.ended).cutShortBy())
			require.Equal(t, "started\nsignal\nfinished\n", s.read("notes"))
			require.Equal(t, notice+"; the command has 60 minutes to finish\n", s.read("out"))
			require.Len(t, s.windDowns, 1)

			stubborn := startScript(t, "exec sh crawler.sh")
			stubborn.waitWithin(limits{grace: time.Millisecond, afterKill: time.Hour})
			stubborn.stops <- reason
			require.Equal(t, exitSignalBase+int(syscall.SIGKILL), *(<-stubborn.ended).commandCode)
		})
	}
}

func TestWait_GivesUpOnACommandThatOutlastsTheKill(t *testing.T) {
	t.Parallel()
	s := startScript(t, "exec sh crawler.sh")
	s.exited = nil // as for a process that hangs in the kernel
	s.waitWithin(limits{timeout: time.Millisecond, grace: time.Millisecond, afterKill: time.Millisecond})
	end := <-s.ended
	require.Nil(t, end.commandCode)
	require.ErrorContains(t, s.failure(end, nil), "has survived SIGKILL")
}

func TestFailure_BlamesDeadExitsOnlyIfTheyHaveEndedTheCommand(t *testing.T) {
	t.Parallel()
	e := new(execution)
	require.ErrorIs(t, e.failure(ending{commandCode: new(0), stoppedBy: exitsDead}, io.EOF), io.EOF)
	require.NoError(t, e.failure(ending{commandCode: new(0), stoppedBy: timedOut}, io.EOF))
}

func TestWait_AsksAgainOnlyAProcessThatHasIgnoredTheFirstSignal(t *testing.T) {
	t.Parallel()
	s := startScript(t, "trap '' HUP; exec sh crawler.sh")
	s.signals <- syscall.SIGHUP
	s.waitWithin(limits{timeout: 100 * time.Millisecond, grace: time.Hour})
	s.await("notes", "signal")
	s.letFinish()
	require.Equal(t, timedOut, (<-s.ended).stoppedBy)
	require.Equal(t, "started\nsignal\nfinished\n", s.read("notes"))
}

func TestWait_LeavesWhatACommandHasStartedAtItsRegularEnd(t *testing.T) {
	t.Parallel()
	s := startScript(t, "sh crawler.sh & exit 3")
	s.waitWithin(limits{})
	end := <-s.ended
	require.Equal(t, 3, *end.commandCode)
	require.Empty(t, end.cutShortBy())
	require.NotEmpty(t, end.leftBehind)
	s.letFinish()
	s.await("notes", "started\nfinished\n")
}

func TestAwaitLateOrder_TakesAStopOnlyWhileAProcessIsLeft(t *testing.T) {
	t.Parallel()
	s := startScript(t, "sh crawler.sh & exit 0")
	<-s.exited
	stops := make(chan stopReason, 1)
	stops <- wentDirect
	require.True(t, s.awaitLateOrder(s.signals, stops))

	s.letFinish()
	require.Eventually(t, func() bool { return s.firstProgram() == "" }, time.Minute, 10*time.Millisecond)
	require.False(t, s.awaitLateOrder(s.signals, stops))
}

func TestMessage_IsSentUnlessAllIsWellOrSomeoneHasPressedCtrlC(t *testing.T) {
	t.Parallel()
	for i, row := range []struct {
		exitCode    int
		ending      ending
		hasTerminal bool
		want        string
	}{
		{want: "^$"},
		{exitCode: ExitPartial, want: "^FAILED: the run of crawl exited with 123\nno site has served a page\n"},
		{exitCode: 3, hasTerminal: true, want: "^FAILED: the run of crawl exited with 3\n"},
		{exitCode: ExitTimedOut, ending: ending{stoppedBy: timedOut}, want: "124\nthe crawl was cut short by --timeout\n"},
		{exitCode: 143, ending: ending{signal: syscall.SIGTERM}, hasTerminal: true, want: "cut short by SIGTERM"},
		{exitCode: 130, ending: ending{signal: syscall.SIGINT}, want: "cut short by SIGINT"},
		{exitCode: 1, ending: ending{signal: syscall.SIGINT}, hasTerminal: true, want: "^$"},
		{exitCode: 130, hasTerminal: true, want: "^$"},
		{exitCode: ExitFailure, ending: ending{signal: syscall.SIGINT}, hasTerminal: true, want: "^FAILED"},
	} {
		r := &run{Options: Options{Command: Command{Args: []string{"bin/crawl", "a-password"}}}, out: io.Discard}
		r.summary = runsummary.Summary{ExitCode: row.exitCode, CommandExitCode: new(0), CutShortBy: row.ending.cutShortBy()}
		r.summary.SetTraffic(runlink.Traffic{}, runsummary.NewLedger())
		message := r.message(outcome{ending: row.ending}, row.hasTerminal)
		require.Regexp(t, row.want, message, fmt.Sprint("row ", i))
		require.NotContains(t, message, "a-password")
	}
}
