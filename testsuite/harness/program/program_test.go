package program

import (
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// startShell runs script and waits until it prints "up".
func startShell(t *testing.T, script string) *Program {
	t.Helper()
	p := New(t.TempDir(), "shell", "/bin/sh", "-c", script)
	require.NoError(t, p.Start())
	t.Cleanup(func() { _ = p.Kill() })
	require.Eventually(t, func() bool {
		text, err := os.ReadFile(p.log)
		return err == nil && strings.Contains(string(text), "up")
	}, time.Minute, 5*time.Millisecond)
	return p
}

// idleLoop sleeps in short steps, because a shell runs traps only between commands.
const idleLoop = "; echo up; while :; do sleep 0.01; done"

func TestStop_ReportsUncleanShutdown(t *testing.T) {
	t.Parallel()
	_, err := startShell(t, "trap 'exit 0' TERM"+idleLoop).Stop()
	require.NoError(t, err)
	_, err = startShell(t, "trap 'echo cleanup failed; exit 3' TERM"+idleLoop).Stop()
	require.ErrorContains(t, err, "shell: shutdown after SIGTERM failed with exit status 3")
	require.ErrorContains(t, err, "cleanup failed")
	_, err = startShell(t, "echo up; exec sleep 60").Stop()
	require.ErrorContains(t, err, "signal: terminated", "an unhandled SIGTERM is a failure")
}

func TestTerminate_KillsProcessThatIgnoresSignal(t *testing.T) {
	t.Parallel()
	p := startShell(t, "trap '' TERM"+idleLoop)
	require.ErrorIs(t, p.Terminate(syscall.SIGTERM, time.Millisecond), ErrKilled)
	require.ErrorIs(t, p.Alive(), ErrExited)
	require.NoError(t, p.Start())
	require.NoError(t, p.Alive(), "a program can be restarted")
}

func TestWaitUntil_ReportsExitWithLog(t *testing.T) {
	t.Parallel()
	p, err := Start("shell", exec.Command("/bin/sh", "-c", "echo no config >&2; exit 3"), new(output.Log))
	require.NoError(t, err)
	err = p.WaitUntil(t.Context(), time.Minute, func(context.Context) error { return os.ErrNotExist })
	require.ErrorIs(t, err, ErrExited)
	require.ErrorContains(t, err, "exit status 3")
	require.ErrorContains(t, err, "no config")
}

func TestProcess_TakesItsGroupWithIt(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	cmd := exec.Command("/bin/sh", "-c", "sleep 120 &")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = writer, writer, &syscall.SysProcAttr{Setpgid: true}
	_, err = Start("shell", cmd, new(output.Log))
	require.NoError(t, err)
	require.NoError(t, writer.Close())
	require.NoError(t, reader.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err = io.ReadAll(reader)
	require.NoError(t, err, "the pipe closes when the background process is gone")
}
