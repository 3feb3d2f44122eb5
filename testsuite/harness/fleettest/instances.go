package fleettest

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Instances returns the PIDs of the local provider's instances by instance name. It finds them
// by the subdirectory of e.InstanceDir on their command line, independently of the provider.
func (e *Env) Instances() map[string][]int {
	e.T.Helper()
	pids := map[string][]int{}
	for pid, args := range commandLines(e.T) {
		for _, arg := range args {
			if strings.HasPrefix(arg, e.InstanceDir+"/") {
				name := filepath.Base(arg)
				pids[name] = append(pids[name], pid)
			}
		}
	}
	return pids
}

// killInstances is needed because local instances outlive their worker.
func (e *Env) killInstances() {
	if !strings.HasPrefix(e.InstanceDir, e.Dir+"/") {
		e.T.Fatalf("InstanceDir %q must be inside Dir, or cleanup could kill unrelated processes", e.InstanceDir)
	}
	for _, pids := range e.Instances() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

func commandLines(t *testing.T) map[int][]string {
	t.Helper()
	all := map[int][]string{}
	if runtime.GOOS != "linux" {
		out, err := exec.Command("ps", "-axo", "pid=,command=").Output()
		require.NoError(t, err)
		for line := range strings.Lines(string(out)) {
			if f := strings.Fields(line); len(f) > 1 {
				pid, err := strconv.Atoi(f[0])
				require.NoError(t, err)
				all[pid] = f[1:]
			}
		}
		return all
	}
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(t, err)
	for _, file := range files {
		raw, err := os.ReadFile(file) //nolint:gosec // a path under /proc
		if err != nil || len(raw) == 0 {
			continue // the process has exited
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		require.NoError(t, err)
		all[pid] = strings.Split(strings.Trim(string(raw), "\x00"), "\x00")
	}
	return all
}
