//go:build integration && linux

package image

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const mebibyte = 1 << 20

// requireConfined checks what the kernel says about a running container, whose main process has the
// directory proc. It must have no privileges, a read-only root and the given memory limit, and
// the limit must have killed nothing.
func requireConfined(t *testing.T, name, proc string, memoryLimit int64) {
	t.Helper()
	status := read(t, filepath.Join(proc, "status"))
	for _, want := range []string{
		"Uid:\t65532\t65532\t65532\t65532\n", "Gid:\t65532\t65532\t65532\t65532\n",
		"CapBnd:\t0000000000000000\n", "NoNewPrivs:\t1\n", "Seccomp:\t2\n",
	} {
		require.Contains(t, status, want, name)
	}

	// The test is root, so only the mount can refuse this.
	root := filepath.Join(proc, "root")
	require.ErrorIs(t, os.WriteFile(filepath.Join(root, "written"), nil, 0o600), syscall.EROFS, name)

	cgroup := filepath.Join(root, "sys/fs/cgroup")
	limit, events := "memory.max", "memory.events"
	if _, err := os.Stat(filepath.Join(cgroup, limit)); err != nil { // cgroup v1
		limit, events = "memory/memory.limit_in_bytes", "memory/memory.oom_control"
	}
	require.Equal(t, strconv.FormatInt(memoryLimit, 10)+"\n", read(t, filepath.Join(cgroup, limit)), name)
	require.Contains(t, read(t, filepath.Join(cgroup, events)), "\noom_kill 0\n", name)

	_, peak, _ := strings.Cut(status, "VmHWM:")
	t.Logf("%s: limit %d MiB, peak resident size %s KiB", name, memoryLimit/mebibyte, strings.Fields(peak)[0])
}
