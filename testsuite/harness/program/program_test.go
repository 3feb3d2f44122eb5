package program

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startShell runs script and waits until it prints "up".
func startShell(t *testing.T, script string) *Program {
	t.Helper()
	p := New(t.TempDir(), "shell", "/bin/sh", "-c", script)
	require.NoError(t, p.Start())
	t.Cleanup(func() { _ = p.cmd.Process.Kill(); <-p.exited })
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
