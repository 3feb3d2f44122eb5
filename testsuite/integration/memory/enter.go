//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// initCommand makes this program the container's init process. Its arguments are the root, the
// cgroup and the worker's arguments.
const initCommand = "contained"

// enter joins the cgroup, changes the root, drops privileges and executes the worker. It must
// run in a new mount namespace, and returns only on error.
func enter(root string, args []string) error {
	runtime.LockOSThread() // no_new_privs is set per thread
	pid := []byte(strconv.Itoa(os.Getpid()))
	members := filepath.Join(args[0], "cgroup.procs")
	if err := os.WriteFile(members, pid, 0o600); err != nil { //nolint:gosec // path from the parent process
		return fmt.Errorf("joining the cgroup: %w", err)
	}
	if err := mountRoot(root); err != nil {
		return fmt.Errorf("mounting the root: %w", err)
	}
	if err := pivot(root); err != nil {
		return fmt.Errorf("changing the root: %w", err)
	}
	err := errors.Join(unix.Setgroups(nil), syscall.Setgid(imageUID), syscall.Setuid(imageUID),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	if err != nil {
		return fmt.Errorf("dropping privileges: %w", err)
	}
	return syscall.Exec("/worker", append([]string{"/worker"}, args[1:]...), nil) //nolint:gosec // trusted arguments
}

// mountRoot turns root into a read-only mount with /proc, /sys/fs/cgroup and /tmp.
func mountRoot(root string) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	if err != nil {
		return err
	}
	if err := unix.Mount(root, root, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	cgroups := filepath.Join(root, "sys/fs/cgroup")
	return errors.Join(
		unix.Mount("proc", filepath.Join(root, "proc"), "proc", flags|unix.MS_NOEXEC, ""),
		unix.Mount("/sys/fs/cgroup", cgroups, "", unix.MS_BIND|unix.MS_REC, ""),
		unix.Mount("", cgroups, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""),
		unix.Mount("tmpfs", filepath.Join(root, "tmp"), "tmpfs", flags, "size=64m,mode=1777"),
		unix.Mount("", root, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|flags, ""))
}

// pivot switches to root and detaches the old root.
func pivot(root string) error {
	if err := unix.Chdir(root); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil { // stacks the old root on top of the new one
		return err
	}
	return errors.Join(unix.Unmount(".", unix.MNT_DETACH), unix.Chdir("/"))
}
