package child

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChild_ExitsWhenParentIsKilled(t *testing.T) {
	t.Parallel()
	parent, _ := startHelper(t, modeParent)
	text := waitForLog(t, parent.Log, "up\n")
	fields := strings.Fields(text) // "child <pid>", then "up"
	pid, err := strconv.Atoi(fields[1])
	require.NoError(t, err)
	waitForLog(t, parent.Log+".child", "up\n")
	require.NoError(t, parent.cmd.Process.Kill())
	require.Eventually(t, func() bool { return !isRunning(pid) }, waitTimeout, tick)
}

// isRunning treats zombies as exited, because init may be slow to reap them.
func isRunning(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}
