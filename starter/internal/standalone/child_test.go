package standalone

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startHelper starts the test binary in the given mode and waits until it is ready.
func startHelper(t *testing.T, mode string) (*child, context.Context) {
	t.Helper()
	runCtx, abort := context.WithCancelCause(t.Context())
	c, err := start(helperProgram(mode, filepath.Join(t.TempDir(), "log")), abort)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = c.cmd.Process.Kill() // still running only if the test failed
		<-c.done
	})
	if mode != modeCrash {
		waitForLog(t, c.log, "up\n")
	}
	return c, runCtx
}

// waitForLog waits until the log contains want, and returns its content.
func waitForLog(t *testing.T, log, want string) string {
	t.Helper()
	var text []byte
	require.Eventually(t, func() bool {
		text, _ = os.ReadFile(log)
		return strings.Contains(string(text), want)
	}, waitTimeout, tick)
	return string(text)
}

func TestChild_CrashAbortsRunWithLogTail(t *testing.T) {
	t.Parallel()
	c, runCtx := startHelper(t, modeCrash)
	<-runCtx.Done()
	require.EqualError(t, context.Cause(runCtx),
		"the crash exited unexpectedly (exit status 3); last lines of "+c.log+":\n  first line\n  last line")
	<-c.done
	require.True(t, c.exited())
}

func TestChild_StopDoesNotAbortRun(t *testing.T) {
	t.Parallel()
	c, runCtx := startHelper(t, modeGraceful)
	require.False(t, c.exited())
	c.stop(t.Context(), waitTimeout)
	require.True(t, c.exited())
	require.Zero(t, c.cmd.ProcessState.ExitCode())
	require.NoError(t, runCtx.Err())
}

func TestChild_KilledAfterGracePeriod(t *testing.T) {
	t.Parallel()
	c, runCtx := startHelper(t, modeIgnoreTerm)
	c.stop(t.Context(), 50*time.Millisecond)
	require.Equal(t, "signal: killed", c.cmd.ProcessState.String())
	require.NoError(t, runCtx.Err())
}

func TestChild_SecondSignalKillsImmediately(t *testing.T) {
	t.Parallel()
	c, _ := startHelper(t, modeIgnoreTerm)
	killCtx, kill := context.WithCancel(t.Context())
	go c.stop(killCtx, time.Hour)
	waitForLog(t, c.log, "ignored")
	require.False(t, c.exited())
	kill()
	<-c.done
	require.Equal(t, "signal: killed", c.cmd.ProcessState.String())
}

func TestStart_ErrorNamesProgram(t *testing.T) {
	t.Parallel()
	p := helperProgram(modeGraceful, filepath.Join(t.TempDir(), "log"))
	p.path = "/nowhere/worker"
	_, err := start(p, func(error) { t.Error("abort called for a child that never started") })
	require.ErrorIs(t, err, os.ErrNotExist)
	require.ErrorContains(t, err, "the graceful: ")
}

func TestRunner_Result(t *testing.T) {
	t.Parallel()
	dead := &exitError{name: "the worker", status: "exit status 1", log: "l", tail: "  t"}
	step := errors.New("starting the worker: too slow")
	tests := map[string]struct {
		abort  error
		signal bool
		failed error
		want   string
	}{
		"interrupted":                   {signal: true},
		"a process died":                {abort: dead, want: "the worker exited unexpectedly (exit status 1)"},
		"a process died during startup": {abort: dead, failed: step, want: "the worker exited unexpectedly (exit status 1)"},
		"a step failed":                 {failed: step, want: "starting the worker: too slow"},
		"interrupted during startup":    {signal: true, failed: step, want: "interrupted during startup"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			runCtx, abort := context.WithCancelCause(ctx)
			if tt.signal {
				cancel()
			}
			abort(tt.abort)
			r := &runner{out: io.Discard}
			err := r.result(ctx, runCtx, tt.failed)
			if tt.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.want)
		})
	}
}
