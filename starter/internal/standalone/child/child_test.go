package child

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startHelper starts the test binary in the given mode and waits until it is ready.
func startHelper(t *testing.T, mode string) (*Process, context.Context) {
	t.Helper()
	c, err := Start(helperProgram(mode, filepath.Join(t.TempDir(), "log")))
	require.NoError(t, err)
	runCtx, stop := c.Watch(t.Context())
	t.Cleanup(stop)
	t.Cleanup(func() {
		_ = c.cmd.Process.Kill() // still running only if the test failed
		<-c.done
	})
	if mode != modeCrash {
		waitForLog(t, c.Log, "up\n")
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
		"the crash exited unexpectedly (exit status 3); last lines of "+c.Log+":\n  first line\n  last line")
	<-c.done
	require.True(t, c.Exited())
}

func TestChild_StopDoesNotAbortRun(t *testing.T) {
	t.Parallel()
	c, runCtx := startHelper(t, modeGraceful)
	require.False(t, c.Exited())
	c.Stop(t.Context(), waitTimeout)
	require.True(t, c.Exited())
	require.Zero(t, c.cmd.ProcessState.ExitCode())
	require.NoError(t, runCtx.Err())
}

func TestChild_KilledAfterGracePeriod(t *testing.T) {
	t.Parallel()
	c, runCtx := startHelper(t, modeIgnoreTerm)
	c.Stop(t.Context(), 50*time.Millisecond)
	require.Equal(t, "signal: killed", c.cmd.ProcessState.String())
	require.NoError(t, runCtx.Err())
}

func TestChild_SecondSignalKillsImmediately(t *testing.T) {
	t.Parallel()
	c, _ := startHelper(t, modeIgnoreTerm)
	killCtx, kill := context.WithCancel(t.Context())
	go c.Stop(killCtx, time.Hour)
	waitForLog(t, c.Log, "ignored")
	require.False(t, c.Exited())
	kill()
	<-c.done
	require.Equal(t, "signal: killed", c.cmd.ProcessState.String())
}

func TestStart_ErrorNamesProgram(t *testing.T) {
	t.Parallel()
	p := helperProgram(modeGraceful, filepath.Join(t.TempDir(), "log"))
	p.Path = "/nowhere/worker"
	_, err := Start(p)
	require.ErrorIs(t, err, os.ErrNotExist)
	require.ErrorContains(t, err, "the graceful: ")
}

func TestChildEnv_DropsConfigurationVariables(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"PATH=/bin", "EGRESSFLEET_LOG_LEVEL=debug"}, Env([]string{
		"PATH=/bin", "TEMPORAL_ADDRESS=prod:7233", "TEMPORAL_API_KEY=x", "EGRESSFLEET_INSTALLATION=prod",
		"EGRESSFLEET_LOG_LEVEL=debug", "EGRESSFLEET_API_PORT=1", "EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s",
	}))
	require.Equal(t, []string{"EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s"}, Env([]string{
		"EGRESSFLEET_CODEC_KEYS=k", "EGRESSFLEET_SECRET_A_B=s", "EGRESSFLEET_SECRETS_DIR=d",
	}, "CODEC_", "SECRET_"))
}
