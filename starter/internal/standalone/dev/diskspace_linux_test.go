package dev

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/up"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// smallDiskVar names the mount point in the copy of the test that has its own mount namespace.
const smallDiskVar = "EGRESSFLEET_TEST_SMALL_DISK"

// onSmallDisk runs test in a new process, in a directory on a tmpfs of twice disk.MinFree.
func onSmallDisk(t *testing.T, test func(dir string)) {
	t.Helper()
	if dir := os.Getenv(smallDiskVar); dir != "" {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
			t.Skipf("cannot mount a tmpfs: %v", err)
		}
		t.Chdir(dir)
		test(dir)
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), smallDiskVar+"="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	if cmd.Process == nil || strings.Contains(string(out), "--- SKIP") {
		t.Skipf("needs a user namespace that may mount a tmpfs: %v %s", err, out)
	}
	require.NoError(t, err, string(out))
}

func TestFullDisk_IsNamed(t *testing.T) {
	onSmallDisk(t, func(dir string) {
		full := func(name string) string { return "the disk that holds " + filepath.Join(dir, name) + " is full" }
		t.Setenv(config.EnvDevDir, "")
		require.NoError(t, os.MkdirAll(filepath.Join(statedir.DefaultDevDir, statedir.LogDir), statedir.DirMode))
		log, err := os.Create(filepath.Join(statedir.DefaultDevDir, statedir.LogDir, statedir.ServerLog))
		require.NoError(t, err)
		defer log.Close()

		err = disk.WithSpace("state", func() error {
			require.ErrorIs(t, os.WriteFile("ballast", make([]byte, 3*disk.MinFree), statedir.FileMode), syscall.ENOSPC)
			return errors.New("the worker exited")
		})
		require.ErrorContains(t, err, full("state"))
		require.ErrorContains(t, err, "the worker exited")

		require.ErrorContains(t, up.Run(t.Context(), allTypes(), io.Discard), full("state"))
		require.NoDirExists(t, "state")
		opts := cleanup.DownOptions{Types: allTypes(), Settings: settings.InForce()}
		require.ErrorContains(t, cleanup.Down(t.Context(), opts, io.Discard), full("state"))
		require.ErrorContains(t, Run(t.Context(), Settings{dir: "new"}, nil, io.Discard), full("new"))

		require.NoError(t, disk.CheckRunningDev(), "no fleet is running")
		require.NoError(t, syscall.Flock(int(log.Fd()), syscall.LOCK_SH))
		require.ErrorContains(t, disk.CheckRunningDev(), full(statedir.DefaultDevDir))
		require.NoError(t, os.Remove("ballast"))
		require.NoError(t, disk.CheckRunningDev())
	})
}
